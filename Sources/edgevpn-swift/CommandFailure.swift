import Configuration
import Glibc
import HTTPAPI

/// What the exit code says (docs/reference/exit-codes.md).
enum ExitStatus: Int32 {
    case done = 0
    case operatingFailure = 1
    case userMistake = 2
    case refusedForSafety = 3
}

/// Why a command did not do what it was asked.
struct CommandFailure: Error, CustomStringConvertible {
    var code: ExitStatus
    var description: String

    /// Something in the world is not as it should be.
    static func operating(_ message: String, fix: String) -> CommandFailure {
        CommandFailure(code: .operatingFailure, description: "error: \(message); \(fix)")
    }

    /// The user wrote something that cannot be meant; all of it is told at once.
    static func mistakes(_ problems: [ConfigProblem]) -> CommandFailure {
        let lines = problems.map { "error: \($0)" }
        return CommandFailure(code: .userMistake, description: lines.joined(separator: "\n"))
    }

    static func mistake(_ path: String, _ message: String, fix: String) -> CommandFailure {
        mistakes([ConfigProblem(path: path, message: message, fix: fix)])
    }

    /// It could be done, and it would be dangerous.
    static func refused(_ message: String, fix: String) -> CommandFailure {
        CommandFailure(code: .refusedForSafety, description: "refused: \(message); \(fix)")
    }
}

extension CommandFailure {
    init(_ failure: APIClientFailure) {
        if case .answered(let problem) = failure {
            let code: ExitStatus =
                switch problem.kind {
                case .invalid, .notFound: .userMistake
                case .refused: .refusedForSafety
                case .unavailable: .operatingFailure
                }
            let word = problem.kind == .refused ? "refused" : "error"
            self.init(code: code, description: "\(word): \(problem.message); \(problem.fix)")
        } else {
            let (text, fix) = failure.words
            self = .operating(text, fix: fix)
        }
    }
}

extension APIClientFailure {
    /// What is wrong, and what to do.
    var words: (text: String, fix: String) {
        switch self {
        case .unreachable(let address):
            (
                "cannot connect to a node at \(address)",
                "start it with `\(nodeStartCommand)`, or specify its socket with --api"
            )
        case .forbidden(let address):
            (
                "only root or the user running the node can access the node at \(address)",
                "use sudo: `\(commandWithSudo)`"
            )
        case .timedOut(let address):
            (
                "the node at \(address) did not respond in time",
                "check its log, and restart it if the problem persists"
            )
        case .unintelligible(let what): (what, "use the same version for the command and the node")
        case .answered(let problem): (problem.message, problem.fix)
        }
    }
}

/// How the node of this machine is started: by its service manager where it was installed.
private var nodeStartCommand: String {
    let name = Installation.serviceName
    let isUnit = ["/etc", "/usr/lib", "/lib"].contains {
        access("\($0)/systemd/system/\(name).service", F_OK) == 0
    }
    if isUnit, ServiceManager.present != .openRC { return "systemctl start \(name)" }
    return access("/etc/init.d/\(name)", F_OK) == 0
        ? "rc-service \(name) start" : "\(name) up"
}

/// What was typed, for root. Values that may be secret are not repeated.
private var commandWithSudo: String {
    let words = Array(CommandLine.arguments.dropFirst())
    let harmless = ["status", "peers", "ping", "doctor", "cluster", "wait-for"]
    guard let first = words.first, harmless.contains(first) else { return "sudo edgevpn-swift ..." }
    let plain = words.prefix { word in
        word.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F && !"`'\"$\\;&|<>()*?#~!".utf8.contains($0) }
    }
    // sudo keeps no variables.
    let place = getenv("EDGEVPN_API").map { ["--api", String(cString: $0)] } ?? []
    let isNamed = plain.contains { $0.hasPrefix("--api") }
    return (["sudo", "edgevpn-swift"] + plain + (isNamed ? [] : place)).joined(separator: " ")
}

func exitProgram(_ status: ExitStatus) -> Never {
    exit(status.rawValue)
}

func exitProgram(_ failure: CommandFailure) -> Never {
    printError(failure.description)
    exitProgram(failure.code)
}

/// Writes one message to standard error.
func printError(_ message: String) {
    write(bytes: Array("\(forReader(message, on: STDERR_FILENO))\n".utf8), to: STDERR_FILENO)
}

/// Writes everything, also to a slow pipe; a reader that went away is no error of ours.
func write(bytes: [UInt8], to descriptor: Int32) {
    var rest = bytes[...]
    while !rest.isEmpty {
        let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
        if count > 0 {
            rest = rest.dropFirst(count)
        } else if errno != EINTR {
            return
        }
    }
}
