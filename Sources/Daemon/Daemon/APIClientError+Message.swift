import Glibc
import HTTPAPI
import ProcessSupport

extension CommandFailure {
    package init(_ failure: APIClientError) {
        if case .answered(let problem) = failure {
            let code: CommandExit =
                switch problem.kind {
                case .invalid, .notFound: .invalidUsage
                case .refused: .refusedForSafety
                case .unavailable: .operatingFailure
                }
            let word = problem.kind == .refused ? "refused" : "error"
            // A message with several errors has one on each line.
            let message = problem.message.replacing("\n", with: "\n\(word): ")
            self.init(code: code, description: "\(word): \(message); \(problem.fix)")
        } else {
            let (text, fix) = failure.message
            self = .operating(text, fix: fix)
        }
    }
}

extension APIClientError {
    /// The error message and its fix.
    package var message: (text: String, fix: String) {
        switch self {
        case .unreachable(let address):
            (
                "cannot connect to a node at \(address)",
                "\(startAdvice), or specify its socket with --api"
            )
        case .forbidden(let address):
            (
                "only root or the user running the node can access the node at \(address)",
                "use sudo: `\(commandWithSudo)`"
            )
        case .timedOut(let address):
            (
                "the node at \(address) did not respond in time",
                "\(ServiceCommands.current.logAdvice); if the problem persists, "
                    + ServiceCommands.current.restartAdvice
            )
        case .invalidResponse(let what): (what, "use the same version for the command and the node")
        case .answered(let problem): (problem.message, problem.fix)
        }
    }
}

/// The current command line with `sudo`. Values that may be secret are omitted.
private var commandWithSudo: String {
    let words = Array(CommandLine.arguments.dropFirst())
    let harmless = ["status", "peers", "ping", "doctor", "cluster", "wait-for"]
    guard let first = words.first, harmless.contains(first) else { return "sudo edgevpn-swift ..." }
    let plain = words.prefix { word in
        word.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F && !"`'\"$\\;&|<>()*?#~!".utf8.contains($0) }
    }
    // sudo clears the environment.
    let location = getenv("EDGEVPN_API").map { ["--api", String(cString: $0)] } ?? []
    let isNamed = plain.contains { $0.hasPrefix("--api") }
    return (["sudo", "edgevpn-swift"] + plain + (isNamed ? [] : location)).joined(separator: " ")
}

/// An installed service does not start without a token.
private var startAdvice: String {
    let start = "start it with `\(ServiceCommands.current.start)`"
    guard ServiceCommands.current != .manual, access(InstalledService.tokenFile, F_OK) != 0,
        errno == ENOENT
    else { return start }
    return "start it with `edgevpn-swift install --token-file FILE`"
}
