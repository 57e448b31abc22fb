import Configuration
import LinuxIO
import Logging
import MeshNode
import NetAddress
import Synchronization

/// The inputs of ``UnderlayRoutes`` that are not part of the network snapshot.
struct UnderlayState {
    /// The mark that the sockets have; `nil` while it is that of the startup options.
    var firewallMark: UInt32?
    var discoveredPrefix: NAT64Prefix?
    /// Whether a configured peer has ever failed to respond. An IPv4 default route may lead nowhere.
    var hasMissedPeer: Bool = false
}

/// Keeps the sockets' view of the routes, the uplinks and NAT64 current.
extension NodeRuntime {
    func updateUnderlay() {
        let families = Set(network?.defaultRoutes.map(\.isIPv4) ?? [])
        let isIPv6Only = families == [false]
        // The lookup would bypass an exit node, which only the lack of IPv4 justifies.
        let mayLackIPv4 = underlay.hasMissedPeer && options.exitNode == nil
        let mayNeedNAT64 = isIPv6Only || families.contains(false) && mayLackIPv4
        if lookups.needsNAT64.exchange(mayNeedNAT64, ordering: .relaxed) != mayNeedNAT64 {
            lookups.nat64.refresh()
        }
        // A resolver without DNS64 reveals no prefix, but most gateways use the well-known one.
        let prefix = isIPv6Only ? underlay.discoveredPrefix ?? .wellKnown : nil
        socketBridge.underlay.reset(
            to: Underlay(standbyUplinks: network?.networks.standbyUplinks ?? [], nat64: prefix),
            firewallMark: underlay.firewallMark ?? options.firewallMark)
        forwardingChange = .all
    }

    /// Looks for other addresses of the configured peers, because one does not respond.
    func resolvePeersEarly() {
        lookups.peers.refreshHostnames()
        guard !underlay.hasMissedPeer else { return }
        underlay.hasMissedPeer = true
        updateUnderlay()
    }

    /// Handles the result of resolving ``NAT64Prefix/discoveryName``.
    func resolvedNAT64(_ addresses: [SocketAddress]) {
        let prefix = NAT64Prefix(discoveredIn: addresses.map(\.ip))
        guard prefix != underlay.discoveredPrefix else { return }
        underlay.discoveredPrefix = prefix
        if let prefix { logger.info("reaching IPv4 addresses through the NAT64 prefix \(prefix)") }
        updateUnderlay()
        lookups.peers.refresh()
        lookups.dht.refresh()
        step(.defaultRouteChanged)
        publish()
    }

    /// Returns the paths to configured hosts. Without an IPv4 route, the sockets translate an IPv4
    /// address themselves. With one, its NAT64 form is a second address.
    func paths(to addresses: [SocketAddress]) -> [SocketAddress] {
        let translated = addresses.filter { !$0.ip.isInternal && !$0.ip.isPlaceholder }.compactMap {
            address in
            underlay.discoveredPrefix?.embed(address.ip).map {
                SocketAddress(ip: $0, port: address.port)
            }
        }
        var seen: Set<SocketAddress> = []
        return (addresses + translated).map { socketBridge.underlay.path(from: $0) }
            .filter { seen.insert($0).inserted }
    }
}
