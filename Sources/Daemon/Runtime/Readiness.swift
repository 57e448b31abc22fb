import HostNetwork
import LinuxIO
import MeshBase
import Synchronization

/// Decides when a node has started: its addresses can be bound, and the host resolves mesh names.
///
/// The boot waits for this, so it depends on neither the network nor a peer. A part that has failed
/// does not delay it either, and is a finding.
package final class Readiness: Service {
    /// Covers two retries of the resolver's test lookup.
    private static let limit: Duration = .seconds(5)
    private static let pollInterval: Duration = .milliseconds(20)

    private let runtime: NodeRuntime
    private let state: Mutex<Bool> = Mutex(false)

    package init(_ runtime: NodeRuntime) {
        self.runtime = runtime
    }

    package var isReady: Bool { state.withLock { $0 } }

    package func wait() async throws {
        while !isReady { try await Task.sleep(for: Self.pollInterval) }
    }

    package func run() async throws {
        var deadline: BootInstant?
        while await !runtime.isHostConfigured {
            // Counts from the first response, because a large ledger takes long to load.
            let end = deadline ?? SystemClock.boot() + Self.limit
            guard SystemClock.boot() < end else { break }
            deadline = end
            try await Task.sleep(for: Self.pollInterval)
        }
        state.withLock { $0 = true }
        while true { try await Task.sleep(for: .seconds(86_400)) }
    }
}

extension NodeRuntime {
    /// The control thread adds the addresses and binds the DNS server before it first observes the
    /// network.
    fileprivate var isHostConfigured: Bool {
        network != nil && !(host?.status.resolver ?? []).contains { $0.level == .starting }
    }
}
