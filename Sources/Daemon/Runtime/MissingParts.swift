import Logging
import MeshBase
import NetAddress
import Synchronization

/// The parts of a node that have failed to start, such as a listener or the datastore.
///
/// Operators repair a machine through its tunnel, so only what the tunnel needs may stop a start.
/// Any other failure is logged once, is a finding while it lasts, and is retried.
package final class MissingParts: Service {
    package enum Part: Hashable, Sendable {
        case datastore, nameServer, multicast, bootstrapLog, api, apiGroup
        case proxy(SocketAddress)
    }

    /// Tries to start a part. Returns `nil` on success.
    package typealias Attempt = @Sendable () async -> Diagnostic?

    private struct Failure {
        let part: Part
        var problem: Diagnostic
        var retry: Attempt?
    }

    private let failures: Mutex<[Failure]> = Mutex([])
    private let arrivals = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    private let interval: Duration
    private let logger: Logger

    package init(interval: Duration = .seconds(5), logger: Logger) {
        self.interval = interval
        self.logger = logger
    }

    /// In the order in which the parts failed.
    package var problems: [Diagnostic] { failures.withLock { $0.map(\.problem) } }

    /// Records the outcome of an attempt to start `part`.
    ///
    /// - Parameter problem: `nil` if the part works, or is no longer wanted.
    /// - Parameter retry: `nil` if only a restart can start the part.
    package func note(_ part: Part, _ problem: Diagnostic?, retry: Attempt? = nil) {
        let previous: Diagnostic? = failures.withLock { failures in
            let index = failures.firstIndex { $0.part == part }
            let previous = index.map { failures.remove(at: $0).problem }
            if let problem {
                let failure = Failure(part: part, problem: problem, retry: retry)
                failures.insert(failure, at: index ?? failures.endIndex)
            }
            return previous
        }
        guard problem != previous else { return }
        if let problem {
            let next = retry == nil ? "" : ", and retries"
            logger.warning("\(problem.message); the node runs without it\(next)")
            arrivals.continuation.yield()
        } else if let previous {
            logger.notice("resolved: \(previous.text)")
        }
    }

    /// Repeats the failed attempts. It has no timer while there are none.
    package func run() async throws {
        // An attempt may retain the node.
        defer { failures.withLock { $0 = [] } }
        for await _ in arrivals.stream {
            while failures.withLock({ $0.contains { $0.retry != nil } }) {
                try await Task.sleep(for: interval)
                for failure in failures.withLock({ $0 }) {
                    guard let retry = failure.retry else { continue }
                    note(failure.part, await retry(), retry: retry)
                }
            }
        }
    }
}

extension Remedy {
    /// For a listener that cannot bind its address.
    ///
    /// - Parameter option: the option that selects the address.
    package static func freeing(_ address: SocketAddress, option: String) -> Remedy {
        Remedy(
            .manual(
                "stop the process that uses port \(address.port) (see `ss -ltunp sport = :\(address.port)`)"
            )
        )
        .or(.manual("choose another address with --\(option)")).then(.restartNode())
    }
}
