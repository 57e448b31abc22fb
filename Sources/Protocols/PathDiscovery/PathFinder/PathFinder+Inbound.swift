import MeshBase
import NetAddress

/// Whether new machines can reach this node without hole punching.
extension PathFinder {
    package func isReachedByNonMembers(at now: BootInstant) -> Bool { inbound.isProven(at: now) }

    /// Records a query to a DHT node, which opens the same port that members use.
    package mutating func recordDHTQuery(to target: SocketAddress, at now: BootInstant) {
        inbound.recordContact(with: target.ip, at: now)
    }

    package mutating func recordDHTQuery(from source: SocketAddress, at now: BootInstant) {
        if isUnknownHost(source) { inbound.recordQuery(from: source.ip, at: now) }
    }

    /// Records the hello of a member that this node did not know.
    mutating func recordFirstHello(from source: SocketAddress, at now: BootInstant) {
        if isUnknownHost(source) { inbound.recordHello(from: source.ip, at: now) }
    }

    /// Whether the address is on the Internet, and no member's.
    private func isUnknownHost(_ source: SocketAddress) -> Bool {
        let ip = source.ip
        return ip.isIPv4 && !ip.isInternal && !source.isVirtual && !isLocal(source)
            && ip != localEndpoints.observedIPv4
            && !peers.values.contains { peer in
                peer.candidates.contains { $0.ip == ip } || peer.paths.keys.contains { $0.ip == ip }
            }
    }
}
