import ArgumentParser
import Configuration
import Daemon
import Glibc
import HTTPAPI
import MeshBase
import NodeClient
import Operations
import ProcessSupport

struct ConfigCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Check and show the node's configuration.",
        subcommands: [Check.self, Show.self])

    struct Check: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check",
            abstract: "Validate a configuration file and its drop-in files.",
            discussion: """
                Needs no running node and no token, and changes nothing. Exits with status 2 if \
                the configuration is invalid.
                """)

        @Argument(
            help: "Check this file. (default: $EDGEVPN_CONFIG, or else /etc/edgevpn/config.yaml)",
            completion: .file())
        var file: String?
        @OptionGroup var output: OutputOptions

        func run() throws {
            let named = ProcessInput.current.environment["EDGEVPN_CONFIG"] ?? ""
            try output.show(
                check: SettingsLoader.check(
                    file: file ?? (named.isEmpty ? InstalledService.configFile : named)))
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show each option's value and where it comes from.",
            discussion: """
                Queries the running node. If the node is not running, shows the values that its \
                next start would use. Tokens are redacted.
                """)

        @OptionGroup var targets: TargetOptions
        @OptionGroup var node: ConfiguredNodeOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let fleet = try await targets.fleet(node.running)
            if let fleet, fleet.single == nil {
                return try output.show(fleet: await fleet.map { try await $0.ask(ShowConfig()) }) {
                    FleetText.table($0, ["OPTION", "SOURCE", "VALUE"]) {
                        $0.options.filter { $0.values != nil }.map(Self.row)
                    }
                }
            }
            let config =
                if let remote = fleet?.single { try await remote.ask(ShowConfig()) } else {
                    try await node.askIfRunning(ShowConfig()) ?? node.loader.show()
                }
            try output.show(config) {
                table(["OPTION", "SOURCE", "VALUE"], config.options.map(Self.row))
            }
            let stopped = "no node responded; these values apply at its next start"
            output.warn(config.notes + (config.running ? [] : [stopped]))
        }

        private static func row(_ option: OptionModel) -> [String] {
            func text(_ values: [String]?) -> String {
                values.map { $0.isEmpty ? "none" : $0.joined(separator: ", ") }
                    ?? option.defaultValue
            }
            let pending = " (restart pending; running with \(text(option.runningValues)))"
            let isNamed = option.source != "set" && option.source != "flag"
            return [
                option.name,
                option.author.map { "set by \($0.label)" } ?? (isNamed ? option.location : nil)
                    ?? option.source,
                text(option.values) + (option.restartPending ? pending : ""),
            ]
        }
    }
}

struct ReloadCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reload", abstract: "Make the running node reread its configuration files.",
        discussion: """
            Applies the options that do not require a restart, and lists the others. An invalid \
            file changes nothing. SIGHUP and `systemctl reload edgevpn-swift` do the same.
            """)

    /// The process of the installed service, whose API may be off or at another address.
    @Option(help: .hidden) var servicePid: Int32?
    @OptionGroup var rollout: RolloutOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        if try await rollout.run(nil, node, output) { return }
        var node = node
        if let servicePid, servicePid > 0 {
            let service = SettingsLoader(flags: [:], configFile: InstalledService.configFile)
            guard let address = service.apiAddress else {
                return try signal(servicePid)
            }
            node.api = "\(address)"
        }
        do {
            let client = try node.client(timeout: ConfiguredNodeOptions.timeout)
            try output.show(change: await client.ask(ReloadConfig()), unchanged: "reloaded")
        } catch APIClientError.unreachable(let address) {
            guard let servicePid, servicePid > 0 else { throw APIClientError.unreachable(address) }
            try signal(servicePid)
        }
    }

    /// A signal has no response, so the files are also checked here.
    private func signal(_ process: Int32) throws {
        guard kill(process, SIGHUP) == 0 else {
            throw CommandFailure.operating(
                "cannot signal process \(process): \(String(cString: strerror(errno)))",
                fix: "start the service")
        }
        try output.show(check: SettingsLoader.check(file: InstalledService.configFile))
    }
}

extension OutputOptions {
    /// - Throws: the problems, if there are any.
    fileprivate func show(check: ConfigCheckModel) throws {
        try show(check) {
            check.valid ? check.files.map { "\($0.printable): ok" }.joined(separator: "\n") : ""
        }
        warn(check.notes)
        guard !check.valid else { return }
        throw CommandFailure.invalid(
            check.problems.map {
                ConfigError(path: $0.path, line: $0.line, message: $0.error, fix: $0.fix)
            })
    }
}
