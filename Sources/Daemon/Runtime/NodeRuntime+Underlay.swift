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
}

/// Keeps the sockets' view of the routes, the uplinks and NAT64 current.
extension NodeRuntime {
    func updateUnderlay() {
        let families = Set(network?.defaultRoutes.map(\.isIPv4) ?? [])
        let isIPv6Only = families == [false]
        if lookups.needsNAT64.exchange(isIPv6Only, ordering: .relaxed) != isIPv6Only {
            lookups.nat64.refresh()
        }
        // A resolver without DNS64 reveals no prefix, but most gateways use the well-known one.
        let prefix = isIPv6Only ? underlay.discoveredPrefix ?? .wellKnown : nil
        socketBridge.underlay.reset(
            to: Underlay(standbyUplinks: network?.networks.standbyUplinks ?? [], nat64: prefix),
            firewallMark: underlay.firewallMark ?? options.firewallMark)
        forwardingIsDirty = true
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

    /// Replaces each address that DNS64 has synthesized with the IPv4 address, as the sockets do.
    func paths(to addresses: [SocketAddress]) -> [SocketAddress] {
        addresses.map { socketBridge.underlay.path(from: $0) }
    }
}
