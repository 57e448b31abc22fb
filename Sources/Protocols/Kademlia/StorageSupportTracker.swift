import MeshBase
import NetAddress

/// Tracks nodes that ignore `get`. Many clients lack BEP 44, and some send no error. Lookups send
/// these nodes `find_node` instead, to avoid the timeout.
///
/// Busy nodes also drop queries. So a timeout counts only if the node responds to `find_node` right
/// afterward and has never responded to a `get`, and at first the mark expires quickly.
struct StorageSupportTracker: Sendable {
    private var nodes: [SocketAddress: GetSupport] = [:]

    private enum GetSupport: Hashable, Sendable {
        /// The node last responded to a `get` at this time.
        case answers(at: BootInstant)
        /// The number of `get` timeouts, and the time of the last one.
        case silent(count: Int, at: BootInstant)
    }

    /// As many nodes as the lookups of one round query.
    static let limit = 512
    /// One lost exchange proves nothing.
    static let threshold = 2
    /// The age at which an entry may be evicted.
    static let lifetime = Duration.seconds(30 * 60)

    /// One minute, doubling with each further `get` timeout up to 16 minutes.
    private static func pause(after count: Int) -> Duration {
        .seconds(min(16, 1 << max(0, min(4, count - threshold))) * 60)
    }

    func isMissing(at address: SocketAddress, at now: BootInstant) -> Bool {
        guard case .silent(let count, let at) = nodes[address], count >= Self.threshold else {
            return false
        }
        return now - at < Self.pause(after: count)
    }

    /// Records that a node ignored `get` but responded to `find_node`.
    mutating func recordIgnoredGet(of address: SocketAddress, at now: BootInstant) {
        switch nodes[address] {
        case .answers: return
        case .silent(let count, _): nodes[address] = .silent(count: count + 1, at: now)
        case nil where hasRoom(at: now): nodes[address] = .silent(count: 1, at: now)
        case nil: return
        }
    }

    mutating func answered(_ address: SocketAddress, at now: BootInstant) {
        guard nodes[address] != nil || hasRoom(at: now) else { return }
        nodes[address] = .answers(at: now)
    }

    private mutating func hasRoom(at now: BootInstant) -> Bool {
        if nodes.count < Self.limit { return true }
        nodes = nodes.filter {
            switch $0.value {
            case .answers(let at), .silent(_, let at): now - at < Self.lifetime
            }
        }
        return nodes.count < Self.limit
    }
}
