import ClusterHost
import FoundationEssentials
import Glibc
import HTTPAPI
import LinuxIO
import MeshBase
import Operations
import ProcessSupport

/// A lease session: waits for the lease, runs the command and releases the lease.
package final class LeaseRunner {
    /// A slower response is useless for determining how long the lease is valid.
    package static let requestTimeout = Duration.seconds(2)
    /// The longest pauses between requests. A granted lease and the job's exit end them at once.
    private static let waitIntervalMs: UInt64 = 250
    private static let renewalInterval: Duration = .milliseconds(500)

    private let name: String
    private let command: [String]
    private let client: APIClient
    private let session: String
    private var job: LeasedJob?
    /// Whether the node has ever responded. After that, failures are retried, because it may be
    /// restarting.
    private var hasResponded: Bool
    private var reported: Set<[String?]> = []
    private let begin = SystemClock.boot()

    package init(_ name: String, command: [String], client: APIClient, hasReachedNode: Bool) {
        self.name = name
        self.command = command
        self.client = client
        hasResponded = hasReachedNode
        session = String(UInt64.random(in: 1 ... .max), radix: 16)
    }

    /// Searches PATH as `execvp` does.
    package static func isProgram(_ name: String) -> Bool {
        let directories = getenv("PATH").map { String(cString: $0) } ?? "/bin:/usr/bin"
        let locations =
            name.contains("/")
            ? [name]
            : directories.split(separator: ":", omittingEmptySubsequences: false)
                .map { "\($0.isEmpty ? "." : $0)/\(name)" }
        return !name.isEmpty
            && locations.contains { location in
                var entry = stat()
                return stat(location, &entry) == 0 && entry.st_mode & S_IFMT == S_IFREG
                    && access(location, X_OK) == 0
            }
    }

    package func run() async throws -> LeasedJob.End {
        Interruption.watch()
        while true {
            let before = SystemClock.boot()
            do throws(APIClientError) {
                let lease = try await client.ask(
                    RequestLease(
                        name, session: session, timeoutMs: job == nil ? Self.waitIntervalMs : nil))
                hasResponded = true
                accept(lease, askedAt: before)
                reportWaitReason(lease)
                if job == nil, lease.isLost { return .lost }
            } catch {
                // The node is restarting or hung; the job continues until its deadline.
                if !hasResponded { throw error }
            }
            if let end = await check() { return end }
            if let job {
                _ = job.hasEnded(within: Self.renewalInterval)
            } else {
                // A node that cannot delay its response must not be flooded with requests.
                let pause = before + .milliseconds(Self.waitIntervalMs) - SystemClock.boot()
                try await Task.sleep(for: max(pause, .zero))
            }
            if let end = await check() { return end }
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
        guard reported.count < LeaseRunner.reportedLimit, reported.insert(subject).inserted else {
            return
        }
        printError("\(name) is waiting: \(lease.reason)")
    }

    /// Bounds the output, because holders can change indefinitely during a long wait.
    private static let reportedLimit = 1_000

    private func accept(_ lease: LeaseModel, askedAt: BootInstant) {
        guard lease.state == .held, let number = lease.number, let valid = lease.validMs else {
            return
        }
        let deadline = askedAt + .milliseconds(Int64(valid))
        if let job {
            job.extend(to: deadline)
            return
        }
        guard Interruption.signal == nil else { return }
        var environment = ProcessInfo.processInfo.environment
        environment["EDGEVPN_LEASE_NAME"] = name
        environment["EDGEVPN_LEASE_NUMBER"] = "\(number)"
        do throws(HostFailure) {
            job = try LeasedJob(
                command, environment: environment.map { "\($0.key)=\($0.value)" },
                deadline: deadline)
        } catch {
            ProcessLog.log(.error, "\(command[0]) cannot be started: \(error)")
        }
    }

    /// Returns the result if the session has ended.
    private func check() async -> LeasedJob.End? {
        if let signal = Interruption.signal {
            if let job {
                job.terminate()
                let limit = SystemClock.boot() + .seconds(10)
                while job.hasEnded(within: Self.renewalInterval) == nil {
                    if SystemClock.boot() >= limit { job.kill() }
                }
            }
            await releaseLease()
            return .ended(128 + signal)
        }
        guard let end = job?.hasEnded() else { return nil }
        await releaseLease()
        return end
    }

    private func releaseLease() async {
        _ = try? await client.ask(RequestLease(name, session: session, isOver: true))
    }
}
