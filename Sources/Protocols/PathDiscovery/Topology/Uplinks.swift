import MeshBase
import NetAddress

/// Decides when to try the standby uplinks: while the preferred uplink keeps its default route, but
/// nothing beyond the local links responds through it.
struct Uplinks {
    /// The uplinks that have a default route, but not the preferred one.
    var standbys: [LocalEnd] = []
    /// The last response through the preferred uplink of each family, unless a path has broken since.
    private var lastResponses: [IPFamily: BootInstant] = [:]

    /// Records a response through the preferred uplink.
    ///
    /// - Returns: whether the uplink was considered down while a standby uplink was available.
    mutating func recordResponse(from address: SocketAddress, at now: BootInstant) -> Bool {
        defer { lastResponses[IPFamily(address.ip)] = now }
        return !failoverPaths(to: address, at: now).isEmpty
    }

    mutating func pathBroke(to address: SocketAddress) { lastResponses[IPFamily(address.ip)] = nil }

    /// Returns the paths to try in addition to `address`; none while the preferred uplink works.
    func failoverPaths(to address: SocketAddress, at now: BootInstant) -> [SocketAddress] {
        if let last = lastResponses[IPFamily(address.ip)], now - last < Path.validity { return [] }
        return standbys.filter { $0.ip.isIPv4 == address.ip.isIPv4 }.map(address.via)
    }
}

extension SocketAddress {
    /// Whether the path leaves through a standby uplink.
    package var usesStandbyUplink: Bool { local.map { $0.interface != 0 } ?? false }
}
