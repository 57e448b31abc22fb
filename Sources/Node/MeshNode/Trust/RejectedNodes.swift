import Membership
import MeshBase
import NetAddress

/// The nodes with an authentic certificate that are not members: those that made contact, and those
/// that lost their membership while this node ran.
struct RejectedNodes: Sendable {
    struct Entry: Sendable {
        var certificate: MembershipCertificate
        /// Only a hint, because a hello can be replayed from anywhere.
        var address: SocketAddress?
        let firstSeen: WallTime
        var lastSeen: WallTime
    }

    private var entries: [NodeID: Entry] = [:]

    /// More than an operator reviews. A holder of a closed token can create any number.
    static let limit = 256

    var sorted: [Entry] { entries.sorted { $0.key < $1.key }.map(\.value) }

    mutating func add(
        _ certificate: MembershipCertificate, from address: SocketAddress?, at now: WallTime
    ) {
        let former = entries[certificate.nodeID]
        entries[certificate.nodeID] = Entry(
            certificate: certificate, address: address ?? former?.address,
            firstSeen: former?.firstSeen ?? now, lastSeen: now)
        if entries.count > Self.limit { evict() }
    }

    mutating func remove(_ node: NodeID) { entries[node] = nil }

    /// Evicts the stalest entry of the host with the most entries, so that one host's identities
    /// cannot hide another host's.
    private mutating func evict() {
        var counts: [IPAddress?: Int] = [:]
        for entry in entries.values { counts[entry.address?.ip, default: 0] += 1 }
        func rank(_ item: (key: NodeID, value: Entry)) -> (Int, WallTime, NodeID) {
            (-counts[item.value.address?.ip, default: 0], item.value.lastSeen, item.key)
        }
        if let stalest = entries.min(by: { rank($0) < rank($1) }) { remove(stalest.key) }
    }
}
