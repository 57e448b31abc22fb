import MeshBase
import NetAddress

/// A second running node with this node's key.
package struct Clone: Hashable, Sendable {
    package let hostname: String
    /// Where its claims come from: the clone itself, or a member that forwards them.
    package let address: SocketAddress
}

/// A result of the exchange of identity claims.
package enum CloneEvent: Hashable, Sendable {
    /// The clone outranks this node, which must give up the identity.
    case outranked(by: Clone)
    /// The clone gave up the identity.
    case conceded(Clone)
    /// A copy of this member conceded, and the member's sessions may be with that copy.
    case memberCopyConceded(NodeID, elsewhere: [SocketAddress])
}

/// The claims that a ``CloneDetector`` has to send, and the clones that it has seen.
struct CloneTable {
    /// A clone that proved that it is running, and that does not outrank this node so far.
    struct Rival {
        var address: SocketAddress
        var stamp: IdentityClaim.Stamp
        var heardAt: BootInstant
        var nextClaim: BootInstant
    }

    private struct Probe {
        var due: BootInstant
        var sent = 0
    }

    /// Keyed by boot nonce.
    private(set) var rivals: [UInt64: Rival] = [:]
    private var probes: [SocketAddress: Probe] = [:]
    /// Boot nonces of runs whose concession was handled, oldest first.
    private var conceded: [UInt64] = []
    /// Where runs of members were seen, oldest first.
    private var sightings: [(node: NodeID, address: SocketAddress)] = []

    /// The interval between claims to one address.
    private static let claimInterval = Duration.milliseconds(300)
    /// Claims to an address at which no clone responds.
    private static let probeCount = 3
    /// A rival that is unresponsive for ten claims has stopped.
    private static let rivalLifetime = Duration.seconds(3)
    /// Enough for the peer cache and the neighbors on a large LAN.
    private static let probeLimit = 128
    /// More copies than this take turns: each one concedes to any clone that outranks it.
    private static let rivalLimit = 16
    /// Enough for a rack of machines that boot from one image.
    private static let concessionLimit = 256
    /// Enough for the members that start at the same time.
    private static let sightingLimit = 256
    /// Enough for three copies of one member.
    private static let sightingsPerMember = 3

    var deadline: BootInstant? {
        guard !probes.isEmpty || !rivals.isEmpty else { return nil }
        let claims = probes.values.map(\.due) + rivals.values.map(\.nextClaim)
        return claims.min()
    }

    // MARK: - This node's clones

    mutating func probe(_ address: SocketAddress, at now: BootInstant) {
        guard probes[address] == nil, probes.count < Self.probeLimit else { return }
        probes[address] = Probe(due: now)
    }

    /// Records a fresh claim of a clone. A new rival gets a claim at once.
    mutating func recordRival(
        _ stamp: IdentityClaim.Stamp, at address: SocketAddress, now: BootInstant
    ) {
        let known = rivals[stamp.bootNonce]
        guard known != nil || rivals.count < Self.rivalLimit else { return }
        rivals[stamp.bootNonce] = Rival(
            address: address, stamp: stamp, heardAt: now, nextClaim: known?.nextClaim ?? now)
    }

    /// Returns the claims to send now, and schedules the next ones.
    mutating func takeDueClaims(
        at now: BootInstant
    ) -> [(address: SocketAddress, echo: IdentityClaim.Stamp)] {
        var due: [(address: SocketAddress, echo: IdentityClaim.Stamp)] = []
        for (address, probe) in probes.sorted(by: { $0.key < $1.key }) where probe.due <= now {
            due.append((address, .none))
            let next = Probe(due: now + Self.claimInterval, sent: probe.sent + 1)
            probes[address] = next.sent < Self.probeCount ? next : nil
        }
        rivals = rivals.filter { now - $0.value.heardAt < Self.rivalLifetime }
        for (nonce, rival) in rivals.sorted(by: { $0.key < $1.key }) where rival.nextClaim <= now {
            due.append((rival.address, rival.stamp))
            rivals[nonce]?.nextClaim = now + Self.claimInterval
        }
        return due
    }

    func hasConceded(_ bootNonce: UInt64) -> Bool { conceded.contains(bootNonce) }

    mutating func recordConcession(of bootNonce: UInt64) {
        rivals[bootNonce] = nil
        conceded = Array((conceded + [bootNonce]).suffix(Self.concessionLimit))
    }

    // MARK: - Clones of members

    mutating func recordSighting(of node: NodeID, at address: SocketAddress) {
        sightings.removeAll { $0.node == node && $0.address == address }
        if addresses(of: node).count >= Self.sightingsPerMember,
            let oldest = sightings.firstIndex(where: { $0.node == node })
        {
            sightings.remove(at: oldest)
        }
        sightings = Array((sightings + [(node, address)]).suffix(Self.sightingLimit))
    }

    func addresses(of node: NodeID) -> [SocketAddress] {
        sightings.filter { $0.node == node }.map(\.address)
    }
}
