import ArgumentParser
import ClusterHost
import FoundationEssentials
import Glibc
import HTTPAPI
import LinuxIO
import MeshBase
import Operations
import ProcessSupport

/// `elect`: runs a command on one machine at a time, and stands for election again after losing the
/// lease.
struct ElectCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "elect",
        abstract: "Run a command on one machine at a time, using leader election.",
        discussion: """
            Run the same command line on every machine. The elected leader runs the command. If \
            the leader fails, another machine is elected. The command and its process group are \
            stopped before another machine can be elected.

            The command receives a fencing number in EDGEVPN_LEASE_NUMBER. The number increases \
            with every election, so a store that rejects lower numbers is safe from writes by a \
            previous leader.

            When the command exits, `elect` exits with the same status, or with 128 plus the \
            number of the signal that terminated the command.

            Example:

              edgevpn-swift elect scheduler -- /usr/local/bin/scheduler
            """)

    @OptionGroup var lease: LeaseOptions

    func run() async throws {
        var isKnown = false
        while true {
            switch try await LeaseRunner(lease, hasReachedNode: isKnown).run() {
            case .ended(let code): Glibc.exit(code)
            case .lost:
                printError("lost the leadership of \(lease.name); waiting to be elected again")
                isKnown = true
            }
        }
    }
}

/// `lock`: runs a command once while holding a mesh-wide lock.
struct LockCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock",
        abstract: "Acquire a mesh-wide lock, then run a command once.",
        discussion: """
            The command receives a fencing number in EDGEVPN_LEASE_NUMBER, which is higher than \
            that of every previous lock holder. `lock` exits with the command's status, or with \
            128 plus the number of the signal that terminated the command. If the lock is lost, \
            the command is stopped before another machine can acquire the lock, and the exit \
            status is 1.

            Example:

              edgevpn-swift lock upgrade -- apt-get -y upgrade
            """)

    @OptionGroup var lease: LeaseOptions

    func run() async throws {
        switch try await LeaseRunner(lease).run() {
        case .ended(let code): Glibc.exit(code)
        case .lost:
            throw CommandFailure.operating(
                "the lock \(lease.name) was lost and the command was stopped",
                fix: "check `edgevpn-swift cluster explain`, then run the command again")
        }
    }
}

struct LeaseOptions: ParsableArguments {
    @OptionGroup var node: APIOptions

    @Argument(help: "The lease name: 1 to 64 bytes without spaces, the same on every machine.")
    var name: String

    @Argument(parsing: .postTerminator, help: "The command to run and its arguments, after --.")
    var command: [String]

    func validate() throws {
        guard let program = command.first else {
            throw ValidationError("specify a command after --")
        }
        // A node must not win an election for a command that it cannot run.
        guard Self.isProgram(program) else {
            throw ValidationError("\(program) was not found or is not executable")
        }
    }

    /// Searches PATH as `execvp` does.
    private static func isProgram(_ name: String) -> Bool {
        let directories = getenv("PATH").map { String(cString: $0) } ?? "/bin:/usr/bin"
        let places =
            name.contains("/")
            ? [name]
            : directories.split(separator: ":", omittingEmptySubsequences: false)
                .map { "\($0.isEmpty ? "." : $0)/\(name)" }
        return !name.isEmpty
            && places.contains { place in
                var entry = stat()
                return stat(place, &entry) == 0 && entry.st_mode & S_IFMT == S_IFREG
                    && access(place, X_OK) == 0
            }
    }
}

/// A lease session: waits for the lease, runs the command and releases the lease.
private final class LeaseRunner {
    enum End {
        case ended(Int32)
        case lost
    }

    private let options: LeaseOptions
    private let client: APIClient
    private let session: String
    private var job: LeasedJob?
    /// Whether the node has ever responded. After that, failures are retried, because it may be
    /// restarting.
    private var hasAnswered: Bool
    private var told: Set<[String?]> = []
    private let begin = SystemClock.boot()

    init(_ options: LeaseOptions, hasReachedNode: Bool = false) throws {
        self.options = options
        hasAnswered = hasReachedNode
        // A slower response is useless for determining how long the lease is valid.
        client = try options.node.client(timeout: .seconds(2))
        session = String(UInt64.random(in: 1 ... .max), radix: 16)
    }

    func run() async throws -> End {
        TerminationSignals.installHandlers()
        while true {
            let before = SystemClock.boot()
            do throws(APIClientError) {
                let lease = try await client.ask(RequestLease(options.name, session: session))
                hasAnswered = true
                take(lease, askedAt: before)
                reportWaitReason(lease)
                if job == nil, lease.isLost { return .lost }
            } catch {
                // The node is restarting or hung; the job continues until its deadline.
                if !hasAnswered { throw error }
            }
            if let end = try await check() { return end }
            try await Task.sleep(for: .milliseconds(job == nil ? 250 : 500))
            if let end = try await check() { return end }
        }
    }

    /// Prints each reason for waiting once.
    private func reportWaitReason(_ lease: LeaseModel) {
        guard job == nil, lease.state != .held else { return }
        // Deciding is usually brief, so report it only if it takes long.
        let isDeciding = lease.cause == .deciding
        guard !isDeciding || SystemClock.boot() - begin >= .seconds(5) else { return }
        // Deduplicate by cause, because the numbers in the text change with every response.
        let subject = [
            lease.cause?.rawValue ?? lease.reason, lease.holder, lease.answering.map(String.init),
        ]
        guard told.count < LeaseRunner.reportedLimit, told.insert(subject).inserted else { return }
        printError("\(options.name) is waiting: \(lease.reason)")
    }

    /// Bounds the output, because holders can change indefinitely during a long wait.
    private static let reportedLimit = 1_000

    private func take(_ lease: LeaseModel, askedAt: BootInstant) {
        guard lease.state == .held, let number = lease.number, let valid = lease.validMs else {
            return
        }
        let deadline = askedAt + .milliseconds(Int64(valid))
        if let job {
            job.extend(to: deadline)
            return
        }
        guard TerminationSignals.last == nil else { return }
        var environment = ProcessInfo.processInfo.environment
        environment["EDGEVPN_LEASE_NAME"] = options.name
        environment["EDGEVPN_LEASE_NUMBER"] = "\(number)"
        do throws(LeasedJobFailure) {
            job = try LeasedJob(
                options.command, environment: environment.map { "\($0.key)=\($0.value)" },
                deadline: deadline)
        } catch {
            printError("error: \(options.command[0]) cannot be started: \(error)")
        }
    }

    /// Returns the result if the session has ended.
    private func check() async throws -> End? {
        if let signal = TerminationSignals.last {
            if let job {
                job.terminate()
                let limit = SystemClock.boot() + .seconds(10)
                while job.hasEnded() == nil {
                    if SystemClock.boot() >= limit { job.kill() }
                    try await Task.sleep(for: .milliseconds(20))
                }
            }
            await releaseLease()
            return .ended(128 + signal)
        }
        guard let end = job?.hasEnded() else { return nil }
        await releaseLease()
        return switch end {
        case .ended(let code): .ended(code)
        case .lost: .lost
        }
    }

    private func releaseLease() async {
        _ = try? await client.ask(RequestLease(options.name, session: session, isOver: true))
    }
}

/// `wait-for`: blocks a script until a condition is met.
struct WaitForCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "wait-for",
        abstract: "Wait until the node, its peers or the cluster are ready.",
        discussion: """
            Exits with status 0 when the condition is met, or 1 on timeout. Conditions:

              node               the local node responds
              peers:N            at least N peers are alive
              machine:NAME       the machine NAME is alive
              cluster            the datastore has responded since it started,
                                 has a quorum, and lists this machine
              ledger:BUCKET/KEY  the ledger entry exists

            Example:

              edgevpn-swift wait-for cluster --timeout 300
            """)

    @Argument(help: "The condition to wait for.")
    var condition: String

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Time out after this many seconds; 0 waits forever.", valueName: "seconds"))
    var timeout = 0

    @OptionGroup var node: APIOptions

    func run() async throws {
        let words = condition.split(separator: ":", maxSplits: 1).map(String.init)
        let argument = words.count > 1 ? words[1] : ""
        let parts = argument.split(separator: "/", maxSplits: 1).map(String.init)
        let isKnown =
            switch words.first?.lowercased() {
            case "node", "cluster": words.count == 1
            case "peers": UInt(argument) != nil
            case "machine": !argument.isEmpty
            case "ledger": parts.count == 2
            default: false
            }
        guard isKnown, timeout >= 0 else {
            throw CommandFailure.usageError(
                "CONDITION", "\(condition.prefix(60)) is not a valid condition",
                fix: "use node, peers:N, machine:NAME, cluster or ledger:BUCKET/KEY")
        }
        let client = try node.client(timeout: .seconds(5))
        let begin = SystemClock.boot()
        while true {
            if let holds = try? await holds(words[0].lowercased(), argument, parts, client), holds {
                return
            }
            if timeout > 0, SystemClock.boot() - begin >= .seconds(timeout) {
                throw CommandFailure.operating(
                    "timed out after \(timeout) s waiting for \(condition)",
                    fix: "run `edgevpn-swift status` and `edgevpn-swift cluster explain` to "
                        + "see what is missing")
            }
            try await Task.sleep(for: .milliseconds(300))
        }
    }

    private func holds(
        _ kind: String, _ argument: String, _ parts: [String], _ client: APIClient
    ) async throws(APIClientError) -> Bool {
        if kind == "ledger" {
            return try await !client.ask(ListEntries(bucket: parts[0], key: parts[1])).isEmpty
        }
        let status = try await client.ask(ShowStatus())
        let alive = status.peers.filter { $0.state == .alive }
        switch kind {
        case "peers": return alive.count >= Int(argument) ?? .max
        case "machine":
            return status.node.hostname == argument
                || alive.contains { $0.hostname == argument || $0.id == argument }
        case "cluster": return status.cluster.works
        default: return true
        }
    }
}
