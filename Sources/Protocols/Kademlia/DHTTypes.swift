import MeshBase
import NetAddress

/// The startup configuration of a ``DHTNode``.
package struct DHTConfiguration: Sendable {
    package var rules: DHTRules
    /// The address families that the node's socket supports.
    package var families: [IPFamily]
    /// The client version (`v`, BEP 5): two letters and two numbers.
    package static let version: [UInt8] = Array("ES".utf8) + [0, 1]

    package init(rules: DHTRules, families: [IPFamily] = IPFamily.allCases) {
        self.rules = rules
        self.families = families
    }
}

/// Identifies a lookup or write of a ``DHTNode``.
package struct DHTOperation: Hashable, Comparable, Sendable {
    let number: UInt64

    package static func < (lhs: DHTOperation, rhs: DHTOperation) -> Bool {
        lhs.number < rhs.number
    }
}

/// An action that the caller of a ``DHTNode`` must perform, in order.
package enum DHTAction: Sendable {
    /// - Parameter atLeast: the size to pad the datagram to, if the transport supports padding. The
    ///   response may not be larger.
    case send([UInt8], to: SocketAddress, atLeast: Int)
    /// A running lookup received a value that is the newest so far.
    case earlyResult(DHTOperation, MutableItem)
    /// A lookup finished.
    case lookupFinished(DHTOperation, DHTLookupResult)
    /// A write finished.
    case stored(DHTOperation, DHTWriteResult)
    /// The externally observed address changed, or whether its port is random.
    case observed(SocketAddress)
    /// The datagram that was just received is a query, and this node serves it.
    case queried
    /// A node responded for the first time since the start or an outage.
    case online
    /// A member wrote a ``Signal`` with this payload.
    case signal([UInt8], isUnderRotatedSecret: Bool)
    /// The wall clock was set, so the slots of another hour may be current.
    case clockStepped
    /// A node responded for the first time.
    case met(NodeContact)
    /// The rendezvous found other members.
    case found([RendezvousRecord])
    /// These addresses were announced as members. They are not authenticated.
    case foundPeers([SocketAddress])
    case dropped(DHTDropReason)

    /// The lookup or write that this is a result of.
    var operation: DHTOperation? {
        switch self {
        case .earlyResult(let operation, _), .lookupFinished(let operation, _),
            .stored(let operation, _):
            operation
        case .send, .observed, .queried, .online, .signal, .clockStepped, .met, .found, .foundPeers,
            .dropped:
            nil
        }
    }
}

package typealias DHTContext = CoreContext<Now, DHTAction>

package enum DHTDropReason: String, Sendable, CaseIterable {
    case malformed, unexpected, rateLimited, readOnly
    /// A rendezvous slot held a value that no member wrote.
    case foreignSlot
}

/// The result of a lookup.
package struct DHTLookupResult: Sendable {
    /// The signed value with the highest sequence number.
    package var item: MutableItem?
    /// An immutable value, bencoded.
    package var value: [UInt8]?
    package var peers: [SocketAddress] = []
    /// The number of nodes that responded.
    package var answered = 0
    /// The nodes that would store a value, closest first in each address family.
    package var holders: [SocketAddress] = []

    /// If it is 0, a write cannot succeed.
    package var storageNodes: Int { holders.count }
}

/// The result of a write.
package struct DHTWriteResult: Sendable {
    package var stored = 0
    /// Rejected because another writer was first (errors 301 and 302).
    package var conflicts = 0
    package var failed = 0
}

/// The health of a DHT node, for `status`.
package struct DHTStatus: Sendable {
    package var nodesIPv4: Int
    package var nodesIPv6: Int
    /// Whether the node responds to queries.
    package var isServing: Bool
    package var observedIPv4: SocketAddress?
    package var observedIPv6: SocketAddress?
    package var storedItems: Int
    package var storedPeers: Int

    /// The status when the DHT is disabled.
    package static let off = DHTStatus(
        nodesIPv4: 0, nodesIPv6: 0, isServing: false, storedItems: 0, storedPeers: 0)
}
