import ArgumentParser
import Configuration
import Daemon
import Glibc
import HTTPAPI
import NodeClient
import Operations
import ProcessSupport

struct SetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set", abstract: "Change options of this machine's node, and save them.",
        discussion: """
            A saved value overrides flags, the environment and the files until you remove it with \
            `unset`. A list is replaced as a whole, unless you pass --add or --remove; pass none \
            for an empty list. If the node is \
            not running, the change applies at its next start. Options for the token, the \
            interface, the API and the cluster belong in the configuration file.

            Examples:
              edgevpn-swift set --route 192.168.7.0/24 --route 192.168.8.0/24
              edgevpn-swift set --add --route 192.168.9.0/24
              edgevpn-swift set --route none --exit-node off
            """)

    @OptionGroup var settable: SettableOptions
    /// Parsed so that the error can say where these options belong.
    @OptionGroup(visibility: .private) var startOnly: StartOnlyOptions
    @Flag(help: "Add the values to the present lists.")
    var add = false
    @Flag(
        name: [.long, .customLong("rm"), .customLong("delete")],
        help: "Remove the values from the present lists.")
    var remove = false
    @OptionGroup var rollout: RolloutOptions
    @OptionGroup var node: ConfiguredNodeOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let flags = settable.flags.merging(startOnly.flags) { $1 }
        if flags.isEmpty,
            let flag = node.running.api.map({ _ in "--api" })
                ?? node.stateDir.map({ _ in "--state-dir" })
        {
            throw CommandFailure.usageError(
                "set", "\(flag) selects the node, and no other option was given",
                fix: "to change that option, edit the configuration file and restart the node")
        }
        guard !add || !remove else {
            throw CommandFailure.usageError(
                "set", "--add cannot be combined with --remove", fix: "run two commands")
        }
        guard !flags.isEmpty else {
            throw CommandFailure.usageError(
                "set", "no option was given", fix: "`edgevpn-swift set --help` lists the options")
        }
        // As with `up`, the last of repeated flags wins.
        let values = flags.map { ($0.rawValue, $0.isList ? $1 : Array($1.suffix(1))) }
        var change = OptionChange()
        let lists = Dictionary(values) { $1 }
        if add {
            change.add = lists
        } else if remove {
            change.remove = lists
        } else {
            change.set = lists
        }
        if try await rollout.run(change, node.running, output) { return }
        try output.show(change: await node.change(change), unchanged: "saved")
    }
}

struct UnsetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unset", abstract: "Remove values that `set` saved.",
        discussion: """
            The option then has its value from the flags, the environment or the files, or its \
            default. This also works while the node is not running.

            Example:
              edgevpn-swift unset route exit-node
            """)

    @Argument(help: ArgumentHelp("Remove the values of these options.", valueName: "option"))
    var names: [String] = []
    @Flag(help: "Remove all saved values.")
    var all = false
    @OptionGroup var rollout: RolloutOptions
    @OptionGroup var node: ConfiguredNodeOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        guard all == names.isEmpty else {
            throw CommandFailure.usageError(
                "unset", all ? "--all cannot be combined with names" : "no option was given",
                fix: "pass option names, such as `unset route`, or pass --all")
        }
        let change = all ? OptionChange(unsetAll: true) : OptionChange(unset: names)
        if try await rollout.run(change, node.running, output) { return }
        try output.show(change: await node.change(change), unchanged: "saved")
    }
}

/// Selects a node that may be stopped.
struct ConfiguredNodeOptions: ParsableArguments {
    /// Longer than any change of the host takes.
    static let timeout: Duration = .seconds(60)

    @OptionGroup var running: APIOptions
    @Option(
        help: ArgumentHelp(
            "Use the node with this configuration file. (default: /etc/edgevpn/config.yaml)",
            valueName: "file"))
    var config: String?
    @Option(help: ArgumentHelp("Use the node with this state directory.", valueName: "dir"))
    var stateDir: String?

    var loader: SettingsLoader { SettingsLoader(configFile: config, stateDirectory: stateDir) }

    private var namesFiles: Bool { config != nil || stateDir != nil }

    /// Returns a client for the selected address, or else for the configured one.
    func client(timeout: Duration) throws -> APIClient {
        var api = running
        if !running.isExplicit { api.api = loader.apiAddress.map { "\($0)" } }
        return try api.client(timeout: timeout)
    }

    /// Whether the default socket belongs to a node with other files.
    func isAnotherNode(_ client: APIClient) async throws(APIClientError) -> Bool {
        guard namesFiles, !running.isExplicit else { return false }
        return !loader.sharesStateDirectory(with: try await client.ask(ShowConfig()))
    }

    /// Runs an operation on the running node.
    ///
    /// - Returns: `nil` if the node is not running, and ``loader`` reads its files.
    func askIfRunning<Action: Operation>(_ operation: Action) async throws -> Action.Answer? {
        let configured = loader.apiAddress
        let client = try client(timeout: Self.timeout)
        do {
            if try await isAnotherNode(client) { return nil }
            return try await client.ask(operation)
        } catch {
            guard case .unreachable(let address) = error else { throw error }
            let isOwn = address == configured ?? DefaultAPIAddress.forCommands
            guard namesFiles || isOwn else { throw error }
            return nil
        }
    }

    func change(_ change: OptionChange) async throws -> ConfigChangeModel {
        if let result = try await askIfRunning(ChangeConfig(change)) { return result }
        guard let result = try loader.changeStored(change) else {
            throw CommandFailure.operating(
                "the node is running, but its API is not reachable",
                fix: "specify its address with --api, or stop the node and try again")
        }
        return result
    }
}

extension OutputOptions {
    /// - Parameter unchanged: the text for a change that had no effect on the running node.
    func show(change: ConfigChangeModel, unchanged: String) throws {
        try show(change) {
            guard change.running else { return "saved for the next start; the node is not running" }
            var lines = [
                change.applied.isEmpty
                    ? unchanged : "applied: \(change.applied.joined(separator: ", "))"
            ]
            if !change.restartRequired.isEmpty {
                lines.append(
                    "\(ServiceCommands.current.restartAdvice) to apply: "
                        + change.restartRequired.joined(separator: ", "))
            }
            return lines.joined(separator: "\n")
        }
        warn(change.notes)
    }

    /// Prints notes that JSON output has as a field.
    func warn(_ notes: [String]) {
        for note in notes where !json { ProcessLog.log(.warning, note) }
    }
}
