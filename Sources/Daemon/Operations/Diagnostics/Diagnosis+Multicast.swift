import HostNetwork
import MeshBase
import MeshNode

/// Whether the host's firewall keeps the node from discovering peers on its LAN.
extension Diagnosis {
    /// A node with a live peer learns of its neighbors through the mesh, and needs no multicast.
    var awaitsLocalPeers: Bool {
        details.usesLocalDiscovery && !status.peers.contains { $0.state == .alive }
    }

    var multicastFindings: [Diagnostic] {
        guard awaitsLocalPeers, let block = probes.multicastBlock else { return [] }
        let hasDHT = status.dht.map { $0.nodesIPv4 + $0.nodesIPv6 > 0 } ?? false
        let hasOtherDiscovery = hasDHT || details.contact?.hasConfiguredPeers == true
        let remedy = Remedy(
            running: block.commands, nodeCanOpen: details.hasInterface && !details.opensFirewall)
        return [
            Diagnostic(
                .multicastBlocked, block.isTotal && !hasOtherDiscovery ? .problem : .note,
                "the firewall drops inbound mDNS (UDP port 5353) on "
                    + "\(block.interfaces.joined(separator: ", ")), which hides the peers on that LAN",
                remedy: remedy.or(
                    .set("no-mdns"), "if no peer is on that LAN"))
        ]
    }
}
