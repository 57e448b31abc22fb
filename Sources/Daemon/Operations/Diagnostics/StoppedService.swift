import Configuration
import MeshBase
import MeshNode
import ProcessSupport

/// What is known about an installed service without asking its node.
package struct StoppedService: Sendable {
    package var commands: ServiceCommands
    /// Whether this user can read the service's files. If not, they have not been checked.
    package var isChecked: Bool = true
    /// The errors in the service's configuration and token.
    package var errors: [ConfigError] = []
    /// Why the node last failed in this boot.
    package var failures: [StartFailure] = []
    /// The service manager does not start the node without this file.
    package var hasTokenFile: Bool = true
    /// Whether ``binary`` exists.
    package var hasBinary: Bool = true
    /// The service's files and directories that any user can change.
    package var writablePaths: [String] = []
    /// The output of `systemctl show` for ``unitProperties``; empty without systemd.
    package var unitState: String = ""

    package static let unitProperties: String =
        "ActiveState,SubState,Result,ExecMainStatus,UnitFileState,ExecStart"

    package init(_ commands: ServiceCommands) {
        self.commands = commands
    }

    /// Returns the causes, followed by `unreachable` with a remedy that takes them into account.
    package func findings(explaining unreachable: Diagnostic) -> [Diagnostic] {
        var causes = fileErrors("the service cannot start")
        // The files are newer than the last start, and the service manager only knows the consequence.
        let hasCurrentCause = !causes.isEmpty
        if causes.isEmpty { causes = failures.map(finding) }
        if causes.isEmpty, let unitFailure { causes = [unitFailure] }
        var last = unreachable
        if hasCurrentCause {
            last.remedy = Remedy(.manual("correct the error above")).then(restart)
        } else if !causes.isEmpty {
            // The operator may have corrected the error since the last start.
            last.remedy = Remedy(restart)
        } else if isActive {
            last.summary += ", although the service is running"
            last.remedy = Remedy(restart, "if its socket was deleted")
                .or(
                    .manual("pass that address with --api"), "if its api option has another address"
                )
                .or(.manual(commands.logAdvice))
        } else {
            last.remedy = Remedy(.shell(startCommand)).or(
                isChecked ? .manual(commands.logAdvice) : .shell("sudo edgevpn-swift doctor"),
                "if the service does not start")
        }
        return causes + [last]
    }

    /// For a service that is running: what would make its next start fail, or make it unsafe.
    package var nextStartFindings: [Diagnostic] {
        fileErrors("the service will not start again")
            + writablePaths.map { path in
                Diagnostic(
                    .configWritable, "any user can change \(path.printable), and so gain root",
                    remedy: Remedy(.shell("chmod o-w \(path.printable.shellWord)"))
                        .then(.manual("check its content")))
            }
    }

    package var isActive: Bool { property("ActiveState") == "active" }

    /// The path in the unit's `ExecStart`, which systemd prints as `{ path=PATH ; argv[]=... }`.
    package var binary: String? {
        let start = "{ path=/"
        guard let command = property("ExecStart"), command.hasPrefix(start) else { return nil }
        let path = command.dropFirst(start.count - 1).prefix { $0 != ";" }
        return String(path.dropLast())
    }

    private func fileErrors(_ effect: String) -> [Diagnostic] {
        var found = errors.filter { hasTokenFile || $0.path != InstalledService.tokenFile }
            .map { finding($0, effect) }
        if !hasBinary, let binary {
            found.append(Diagnostic(.binaryMissing, "\(effect): \(binary.printable) is missing"))
        }
        let text = "\(effect) without a token: \(InstalledService.tokenFile) is missing"
        return hasTokenFile ? found : found + [Diagnostic(.tokenMissing, text)]
    }

    /// Also undoes what would keep the service from starting now, or at the next boot.
    private var startCommand: String {
        let enable = "systemctl enable --now \(InstalledService.name)"
        return switch property("UnitFileState") {
        case "masked", "masked-runtime": "systemctl unmask \(InstalledService.name) && \(enable)"
        case "disabled": enable
        default: commands.start
        }
    }

    private func repair(_ action: Remedy.Action, orDiscard command: String?) -> Remedy {
        guard let command else { return Remedy(action) }
        return Remedy(.manual("restore that file from a backup")).then(restart)
            .or(.shell(command.printable), "if you have no backup").then(restart)
    }

    private var restart: Remedy.Action { commands.restart.map { .shell($0) } ?? .restartNode() }

    private func finding(_ error: ConfigError, _ effect: String) -> Diagnostic {
        let tokenSources = [InstalledService.tokenFile, "token", "token-file"]
        let code: FindingCode = tokenSources.contains(error.path) ? .tokenInvalid : .configInvalid
        return Diagnostic(
            code, .problem, "\(effect): \(error.descriptionWithoutFix)",
            remedy: repair(.manual(error.fix), orDiscard: error.discardCommand))
    }

    private func finding(_ failure: StartFailure) -> Diagnostic {
        let action: Remedy.Action =
            failure.command.map { .shell($0.printable) } ?? .manual(failure.fix.printable)
        var remedy = repair(action, orDiscard: failure.discardCommand)
        if failure.isOtherMesh {
            remedy = Remedy(action, "if this machine is to join the mesh of the new token")
                .then(restart).or(.manual("restore the previous token")).then(restart)
        }
        return Diagnostic(
            .serviceFailed, "the service failed: \(failure.cause.printable)", remedy: remedy)
    }

    private var unitFailure: Diagnostic? {
        let isRestarting = property("SubState")?.hasPrefix("auto-restart") ?? false
        guard isRestarting || property("ActiveState") == "failed" else { return nil }
        let result = property("Result") ?? "unknown"
        let cause =
            result == "exit-code"
            ? "exit status \(property("ExecMainStatus") ?? "unknown")" : result
        return Diagnostic(
            .serviceFailed,
            "the service \(isRestarting ? "keeps failing" : "has failed") (\(cause))",
            remedy: Remedy(.manual(commands.logAdvice)))
    }

    private func property(_ name: String) -> String? {
        unitState.split(separator: "\n").first { $0.hasPrefix("\(name)=") }
            .map { String($0.dropFirst(name.count + 1)) }
    }
}
