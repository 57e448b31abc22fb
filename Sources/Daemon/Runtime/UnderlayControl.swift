import Configuration
import LinuxIO
import Logging
import MeshNode
import NetAddress
import Synchronization

/// Keeps the sockets' view of the routes, the uplinks and NAT64 current.
final class UnderlayControl {
    private let sockets: [UDPSocket]
    private let routes: UnderlayRoutes
    private let lookups: Lookups
    private let logger: Logger
    /// The mark that the sockets have; `nil` while it is that of the startup options.
    private var firewallMark: UInt32?
    private var discoveredPrefix: NAT64Prefix?
    /// Whether a configured peer has ever failed to respond. An IPv4 default route may lead nowhere.
    private var hasMissedPeer: Bool = false

    init(sockets: [UDPSocket], routes: UnderlayRoutes, lookups: Lookups, logger: Logger) {
        self.sockets = sockets
        self.routes = routes
        self.lookups = lookups
        self.logger = logger
    }

    func setFirewallMark(_ mark: UInt32) {
        for socket in sockets { replaceMark(mark, of: socket.descriptor) }
        firewallMark = mark
    }

    /// Returns whether this is the first peer that does not respond.
    func noteMissedPeer() -> Bool {
        defer { hasMissedPeer = true }
        return !hasMissedPeer
    }

    /// Returns whether the NAT64 prefix has changed.
    ///
    /// - Parameter addresses: those of ``NAT64Prefix/discoveryName``.
    func discoverPrefix(in addresses: [SocketAddress]) -> Bool {
        let prefix = NAT64Prefix(discoveredIn: addresses.map(\.ip))
        guard prefix != discoveredPrefix else { return false }
        discoveredPrefix = prefix
        if let prefix { logger.info("reaching IPv4 addresses through the NAT64 prefix \(prefix)") }
        return true
    }

    /// Passes all of the above to the sockets. The forwarding table must then be published again.
    func update(_ network: NetworkSnapshot?, _ options: DaemonOptions) {
        let families = Set(network?.defaultRoutes.map(\.isIPv4) ?? [])
        let isIPv6Only = families == [false]
        // The lookup would bypass an exit node, which only the lack of IPv4 justifies.
        let mayLackIPv4 = hasMissedPeer && options.exitNode == nil
        let mayNeedNAT64 = isIPv6Only || families.contains(false) && mayLackIPv4
        if lookups.needsNAT64.exchange(mayNeedNAT64, ordering: .relaxed) != mayNeedNAT64 {
            lookups.nat64.refresh()
        }
        // A resolver without DNS64 reveals no prefix, but most gateways use the well-known one.
        let prefix = isIPv6Only ? discoveredPrefix ?? .wellKnown : nil
        routes.reset(
            to: Underlay(standbyUplinks: network?.networks.standbyUplinks ?? [], nat64: prefix),
            firewallMark: firewallMark ?? options.firewallMark)
    }

    /// Returns the paths to configured hosts. Without an IPv4 route, the sockets translate an IPv4
    /// address themselves. With one, its NAT64 form is a second address.
    func paths(to addresses: [SocketAddress]) -> [SocketAddress] {
        let translated = addresses.filter { !$0.ip.isInternal && !$0.ip.isPlaceholder }.compactMap {
            address in
            discoveredPrefix?.embed(address.ip).map {
                SocketAddress(ip: $0, port: address.port)
            }
        }
        var seen: Set<SocketAddress> = []
        return (addresses + translated).map { routes.path(from: $0) }
            .filter { seen.insert($0).inserted }
    }
}
