import ClusterHost
import ClusterModel
import Configuration
import Daemon
import Glibc
import Kairos
import LinuxIO
import MeshBase
import MeshNode
import ProcessSupport

/// Runs this binary as a Kairos agent provider, through the link
/// `/system/providers/agent-provider-edgevpn-swift`.
///
/// At each boot, the agent passes the merged cloud-config. The provider translates it into the
/// files of the `edgevpn-swift` service, which are in memory on Kairos, then starts the service and
/// exits.
package enum KairosProvider {
    /// The file name prefix by which the agent finds providers.
    static let prefix = "agent-provider-"
    /// provider-kairos' default `APILISTEN`. It is only a link, because our commands use our default.
    private static let kairosSocket = "/run/edgevpn-kairos.sock"

    /// Whether the binary was invoked under a provider name.
    package static func isCalled(_ program: String) -> Bool {
        program.split(separator: "/").last?.hasPrefix(prefix) ?? false
    }

    /// Handles an event of the agent or a command of `kairos provider`, and exits.
    ///
    /// - Returns: the arguments of edgevpn-swift, if one of its own commands does the work.
    package static func dispatch(_ arguments: [String]) throws(CommandFailure) -> [String] {
        if arguments.count == 1, let name = ProviderEventName(rawValue: arguments[0]) {
            exitProgram(respond(to: name))
        }
        let command: ProviderCommand
        do throws(ConfigError) { command = try ProviderCommand(arguments) } catch {
            throw .invalid([error])
        }
        switch command {
        case .run(let translated): return translated
        case .help: print(ProviderCommand.usage)
        case .newToken(let isInConfig):
            let prefix = isInConfig ? "#cloud-config\n\np2p:\n  network_token: " : ""
            try EdgeVPNCompatibility.printNewNetwork(
                prefix + EdgeVPNCompatibility.newToken() + "\n")
        case .validate(let file):
            let input = try CloudConfigInput(
                Setting(option: .cloudConfig, values: [file], path: "validate"))
            for warning in input.settings.warnings { ProcessLog.log(.warning, "\(warning)") }
            guard input.optionProblems.isEmpty else { throw .invalid(input.optionProblems) }
        }
        exitProgram(.done)
    }

    /// Responds to one event on standard output. Errors go into the response; a nonzero exit status
    /// means that the event was invalid.
    private static func respond(to name: ProviderEventName) -> CommandExit {
        // Enough for the config and its tokens; the agent accepts no larger files.
        guard let input = try? readFile("/dev/stdin", limit: 1 << 22),
            var event = ProviderEvent(json: input)
        else {
            ProcessLog.log(.error, "standard input does not contain a Kairos agent event")
            return .invalidUsage
        }
        if let file = event.file {
            guard let data = fileText(file, limit: 1 << 22) else {
                ProcessLog.log(.error, "cannot read \(file)")
                return .operatingFailure
            }
            event.data = data
        }
        write(bytes: answer(to: name, event).json, to: STDOUT_FILENO)
        return .done
    }

    private static func answer(to name: ProviderEventName, _ event: ProviderEvent)
        -> ProviderResponse
    {
        let hasK3s = locateProgram("k3s") != nil
        if let answer = ProviderResponse(
            to: name, hasK3s: hasK3s, newToken: EdgeVPNCompatibility.newToken)
        {
            return answer
        }
        if name == .providerInfo { return versions() }
        if name == .install {
            guard event.awaitsPairing else { return ProviderResponse() }
            return KairosPairing.respond(existing: event.cloudConfig)
        }
        guard let config = event.cloudConfig else {
            return ProviderResponse(error: "the event contains no cloud-config")
        }
        do throws(CommandFailure) {
            var answer = try bootstrap(config)
            // The agent prints the state and discards the log (Kairos v4.2, agent/internal/bus/bus.go).
            if !answer.log.isEmpty { answer.state += "\n" + answer.log.dropLast() }
            return answer
        } catch {
            // The agent adds its own error prefix.
            return ProviderResponse(error: error.description.replacing("error: ", with: ""))
        }
    }

    /// Reports the Kubernetes distribution and version in the image.
    private static func versions() -> ProviderResponse {
        for name in ["k3s", "k0s"] {
            guard let program = locateProgram(name) else { continue }
            let words = [program, name == "k3s" ? "--version" : "version"]
            let output = ChildCommand.output(of: words, limit: 4_096) ?? ""
            let version =
                name == "k3s"
                ? K3sVersion(output: output)?.text
                : output.split(whereSeparator: \.isNewline).first.map(String.init)
            return ProviderResponse(
                state: "success", data: #"{"provider":"\#(name)","version":"\#(version ?? "")"}"#)
        }
        return ProviderResponse(state: "non-applicable")
    }

    // MARK: - Bootstrap

    private static func bootstrap(_ config: CloudConfigFile) throws(CommandFailure)
        -> ProviderResponse
    {
        let input = try CloudConfigInput([config])
        var log = input.settings.warnings.map { "warning: \($0)\n" }.joined()
        guard input.boot == .installed else {
            let what = input.boot == .recovery ? "recovery" : "installation"
            return ProviderResponse(
                state:
                    "this system booted in \(what) mode: no service is started, and this machine "
                    + "does not vote",
                log: log)
        }
        let settings = input.settings
        guard settings.token != nil || settings.plainK3s != nil || settings.plainK0s != nil else {
            return ProviderResponse(
                state: "the cloud-config enables neither a mesh nor Kubernetes", log: log)
        }
        try rejectConflictingProvider()
        // The service's own errors do not reach the agent.
        log += input.optionProblems.map { "error: \($0)\n" }.joined()
        if settings.token != nil {
            let changes = try ProviderLeftovers().remove(
                replacesK3s: settings.options[.cluster] != nil)
            log += changes.map { $0 + "\n" }.joined()
        }
        log += runBootStage()
        var started: [String] = []
        do throws(HostFailure) {
            try input.storeK3sSettings(directory: nil)
            try input.storeK0sSettings()
            try input.storeStageHooks()
            if let role = settings.plainK3s {
                try K3sRoleSettings().choose(
                    DatastoreRole(role), configFile: settings.k3s.configFiles[role])
                started.append(role == .server ? "k3s" : "k3s-agent")
            }
            if let role = settings.plainK0s {
                try K0sRoleSettings().configureService(DatastoreRole(role))
                ServiceManager.present?.reload()
                started.append(K0sRoleSettings.unit(DatastoreRole(role)))
            }
        } catch {
            throw .operating("\(error)", fix: "fix that error, then start again")
        }
        for unit in started { try KairosServices.start(unit, isChanged: false) }
        if let token = input.settings.token {
            var hostname: String?
            do throws(HostFailure) {
                hostname = try KairosHostname.restore(
                    isUUIDPublic: settings.options[.cluster] != nil)
            } catch {
                log += "warning: the hostname will not survive a reset: \(error)\n"
            }
            let files = NodeServiceFiles(token: token, settings: settings, hostname: hostname)
            try KairosServices.start(InstalledService.name, isChanged: try files.write())
            started.append(InstalledService.name)
            if settings.options[.api] == nil, case .unix(let socket) = DaemonOptions.defaultAPI {
                _ = symlink(socket, kairosSocket)
            }
        }
        return ProviderResponse(state: "started: \(started.joined(separator: ", "))", log: log)
    }

    /// Runs what provider-kairos runs at each boot before it starts anything (internal/provider/bootstrap.go).
    ///
    /// - Returns: a warning line for each command that failed. A failure does not stop the bootstrap.
    private static func runBootStage() -> String {
        let commands = [
            [BootstrapStages.agent, "run-stage", "kairos-agent.bootstrap"],
            ["/usr/bin/kairos-agent.bootstrap.hook"],
        ]
        return commands.map { words in
            guard let program = locateProgram(words[0]),
                (try? ChildCommand.run([program] + words.dropFirst())) != 0
            else { return "" }
            return "warning: `\(words.joined(separator: " "))` failed\n"
        }.joined()
    }

    /// Kairos' own provider receives the same events, and would start a second mesh and a second
    /// cluster.
    private static func rejectConflictingProvider() throws(CommandFailure) {
        for directory in ["/system/providers", "/usr/local/system/providers"] {
            let rival = "\(directory)/agent-provider-kairos"
            guard access(rival, F_OK) != 0 else {
                throw .refused(
                    "\(rival) would bootstrap a second cluster", fix: "remove it from the image")
            }
        }
    }
}

/// The files that the `edgevpn-swift` service reads at startup.
private struct NodeServiceFiles {
    private static let mark = "# From the cloud-config, at each boot."
    private let token: String
    private let options: String
    private let httpProxy: [String: RedactedText]

    init(token: NetworkToken, settings: KairosSettings, hostname: String?) {
        httpProxy = settings.httpProxy
        var given = settings.options.mapValues(\.values)
        // Keep the state on the partition that survives upgrades.
        if given[.stateDirectory] == nil { given[.stateDirectory] = ["/usr/local/.edgevpn"] }
        if given[.hostname] == nil, let hostname { given[.hostname] = [hostname] }
        // The node replaces the token after the bootstrap.
        let installed = fileText(InstalledService.tokenFile, limit: 65_536)
        let restricted = token.afterBootstrap.map { $0.text + "\n" }
        self.token = restricted.flatMap { $0 == installed ? $0 : nil } ?? token.text + "\n"
        options = Self.mark + "\n" + ServiceConfigFile.text(given)
    }

    /// - Returns: whether anything changed.
    func write() throws(CommandFailure) -> Bool {
        let known = fileText(InstalledService.configFile, limit: 65_536)
        // A package installs a file in which every option is commented out.
        let isFree = known.map { text in
            text.hasPrefix(Self.mark)
                || text.split(separator: "\n").allSatisfy { $0.hasPrefix("#") }
        }
        guard isFree ?? true else {
            throw .refused(
                "\(InstalledService.configFile) already sets options",
                fix: "move them to p2p.vpn.env in the cloud-config, and remove the file")
        }
        do throws(HostFailure) {
            let changes = [
                try updateFile(InstalledService.tokenFile, Array(token.utf8)),
                try updateFile(InstalledService.configFile, Array(options.utf8)),
                try HTTPProxyFile(nextTo: InstalledService.configFile).store(httpProxy),
            ]
            return changes.contains(true)
        } catch {
            throw .operating("\(error)", fix: "fix that error, then start again")
        }
    }
}
