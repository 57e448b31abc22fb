import MeshBase
import NetAddress

/// Decides when to try the standby uplinks: while the preferred uplink keeps its default route, but
/// nothing beyond the local links responds through it.
struct Uplinks {
    /// The uplinks that have a default route, but not the preferred one.
    var standbys: [LocalEnd] = []
    /// The last response through the preferred uplink of each family, unless a path has broken since.
    private var lastResponses: [IPFamily: BootInstant] = [:]

    /// The hosts that this node has contacted through a standby uplink during the last outage.
    private var contactedHosts: Set<IPAddress> = []
    private var recoveredAt: BootInstant = .zero

    /// Every peer has left the standby uplink by then.
    private static let returnTime: Duration = .seconds(600)
    /// Several addresses of each peer in a large mesh.
    private static let hostLimit: Int = 1_024

    /// Records a response through the preferred uplink.
    ///
    /// - Returns: whether the uplink was considered down.
    mutating func recordResponse(from address: SocketAddress, at now: BootInstant) -> Bool {
        let wasDown = isDown(towards: address, at: now)
        lastResponses[IPFamily(address.ip)] = now
        if wasDown { recoveredAt = now }
        if now - recoveredAt >= Self.returnTime { contactedHosts = [] }
        return wasDown
    }

    mutating func pathBroke(to address: SocketAddress) { lastResponses[IPFamily(address.ip)] = nil }

    private func isDown(towards address: SocketAddress, at now: BootInstant) -> Bool {
        lastResponses[IPFamily(address.ip)].map { now - $0 >= Path.validity } ?? true
    }

    /// Returns the paths to try in addition to `address`; none while the preferred uplink works.
    mutating func failOver(_ address: SocketAddress, at now: BootInstant) -> [SocketAddress] {
        guard isDown(towards: address, at: now) else { return [] }
        if contactedHosts.count < Self.hostLimit { contactedHosts.insert(address.ip) }
        return standbys.filter { $0.ip.isIPv4 == address.ip.isIPv4 }.map(address.via)
    }

    /// Whether this node, and not the peer, has chosen a path through a standby uplink.
    func isFailover(_ path: SocketAddress) -> Bool {
        path.usesStandbyUplink && contactedHosts.contains(path.ip)
    }
}

extension SocketAddress {
    /// Whether the path leaves through a standby uplink.
    package var usesStandbyUplink: Bool { local.map { $0.interface != 0 } ?? false }
}
