import HostNetwork
import MeshBase
import MeshNode
import ProcessSupport

/// Whether the host's firewall keeps the node from discovering peers on its LAN.
extension Diagnosis {
    /// A node with a live peer learns of its neighbors through the mesh, and needs no multicast.
    var awaitsLocalPeers: Bool {
        details?.usesLocalDiscovery == true && !status.peers.contains { $0.state == .alive }
    }

    var multicastFindings: [Diagnostic] {
        guard awaitsLocalPeers, let details, let block = probes.multicastBlock else { return [] }
        let hasDHT = status.dht.map { $0.nodesIPv4 + $0.nodesIPv6 > 0 } ?? false
        let hasOtherDiscovery = hasDHT || details.contact?.hasConfiguredPeers == true
        var remedy = Remedy(
            .manual(
                "run `\(block.commands.joined(separator: "; "))`"
                    + (block.areCommandsPermanent
                        ? "" : ", and add that to the firewall's configuration")))
        if details.hasInterface, !details.opensFirewall {
            remedy = remedy.or(
                .manual(
                    "run `edgevpn-swift set --open-firewall`, then \(probes.service.restartAdvice)"),
                "if the node should maintain the rule")
        }
        return [
            Diagnostic(
                .multicastBlocked, block.isTotal && !hasOtherDiscovery ? .problem : .note,
                "the firewall drops inbound mDNS (UDP port 5353) on "
                    + "\(block.interfaces.joined(separator: ", ")), which hides the peers on that LAN",
                remedy: remedy.or(
                    .manual("run `edgevpn-swift set --no-mdns`"), "if no peer is on that LAN"))
        ]
    }
}
