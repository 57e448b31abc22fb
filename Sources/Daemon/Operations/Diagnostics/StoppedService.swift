import Configuration
import MeshBase
import MeshNode
import ProcessSupport

/// What is known about an installed service whose node cannot be reached.
package struct StoppedService: Sendable {
    package var commands: ServiceCommands
    /// Whether this user can read the service's files. If not, they have not been checked.
    package var isChecked: Bool = true
    /// The errors in the service's configuration and token.
    package var errors: [ConfigError] = []
    /// The service manager does not start the node without this file.
    package var hasTokenFile: Bool = true
    /// The output of `systemctl show` for ``unitProperties``; empty without systemd.
    package var unitState: String = ""

    package static let unitProperties: String = "ActiveState,SubState,Result,ExecMainStatus"

    package init(_ commands: ServiceCommands) {
        self.commands = commands
    }

    /// Returns the causes, followed by `unreachable` with a fix that takes them into account.
    package func findings(explaining unreachable: Diagnostic) -> [Diagnostic] {
        var causes = errors.filter { hasTokenFile || $0.path != InstalledService.tokenFile }
            .map(finding)
        if !hasTokenFile {
            causes.append(
                Diagnostic(
                    .tokenMissing, .problem,
                    "the service cannot start without a token: \(InstalledService.tokenFile) is "
                        + "missing",
                    fix: "copy the mesh's token to that file, or run `edgevpn-swift pair`"))
        }
        // The service manager only knows the consequence of these causes.
        if causes.isEmpty, let failure { causes = [failure] }
        var last = unreachable
        if !causes.isEmpty {
            last.remedy = Remedy(.manual("correct the error above, then \(commands.restartAdvice)"))
        } else {
            let next = isChecked ? commands.logAdvice : "run `sudo edgevpn-swift doctor`"
            last.remedy = last.remedy.or(.manual(next), "if the service does not start")
        }
        return causes + [last]
    }

    private func finding(_ error: ConfigError) -> Diagnostic {
        let tokenSources = [InstalledService.tokenFile, "token", "token-file"]
        let code: DoctorCode = tokenSources.contains(error.path) ? .tokenInvalid : .configInvalid
        let location = error.line.map { "\(error.path):\($0)" } ?? error.path
        return Diagnostic(
            code, .problem, "the service cannot start: \(location): \(error.message)",
            fix: error.fix)
    }

    private var failure: Diagnostic? {
        let isRestarting = property("SubState")?.hasPrefix("auto-restart") ?? false
        guard isRestarting || property("ActiveState") == "failed" else { return nil }
        let result = property("Result") ?? "unknown"
        let cause =
            result == "exit-code"
            ? "exit status \(property("ExecMainStatus") ?? "unknown")" : result
        return Diagnostic(
            .serviceFailed, .problem,
            "the service \(isRestarting ? "keeps failing" : "has failed") (\(cause))",
            fix: commands.logAdvice)
    }

    private func property(_ name: String) -> String? {
        unitState.split(separator: "\n").first { $0.hasPrefix("\(name)=") }
            .map { String($0.dropFirst(name.count + 1)) }
    }
}
