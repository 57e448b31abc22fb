import MeshBase
import MeshNode
import ProcessSupport

/// Whether peers can discover this machine through the DHT.
extension Diagnosis {
    var dhtFindings: [Diagnostic] {
        guard let dht = status.dht else { return [] }
        guard dht.mode != "off" else {
            return [
                Diagnostic(
                    .dhtOff, .note, "the DHT is off",
                    fix:
                        "without a configured peer, nodes behind NAT need the DHT to discover each other; run "
                        + "`edgevpn-swift set --dht public`, then \(probes.service.restartAdvice)")
            ]
        }
        return [nodes(dht), service(dht), address(dht)].compactMap { $0 }
    }

    private func nodes(_ dht: DHTModel) -> Diagnostic {
        let count = dht.nodesIPv4 + dht.nodesIPv6
        guard count == 0 else {
            return Diagnostic(
                .dhtConnected, .good,
                "\(dht.mode), \(dht.nodesIPv4) IPv4 and \(dht.nodesIPv6) IPv6 nodes")
        }
        let isAlone = !status.peers.contains { $0.state == .alive }
        if dht.mode == "private", isAlone {
            return Diagnostic(
                .dhtNoBootstrap, .note, "private, with no known member to bootstrap from",
                fix: "to specify a member, "
                    + advice(adding: "ADDRESS:PORT", to: "peer", details?.peers))
        }
        // Without Internet access, peers that are already connected do not need the DHT.
        return Diagnostic(
            .dhtUnreachable, isAlone ? .problem : .note, "\(dht.mode), but no DHT node responds",
            fix: "allow outbound UDP on this network, or replace the bootstrap nodes with "
                + "`edgevpn-swift set --dht-bootstrap ADDRESS:PORT`")
    }

    /// Reachability matters only in the public DHT.
    private func service(_ dht: DHTModel) -> Diagnostic? {
        guard dht.mode == "public" else { return nil }
        return dht.reachable
            ? Diagnostic(
                .dhtServing, .good,
                "serving queries and storing \(counted(dht.storedItems, "value"))")
            : Diagnostic(
                .dhtClientOnly, .good, "client only, because no inbound query has arrived yet")
    }

    private func address(_ dht: DHTModel) -> Diagnostic? {
        let seen = external([dht.observedIPv4, dht.observedIPv6].compactMap { $0 })
        guard !seen.isEmpty else { return nil }
        return Diagnostic(
            .externalAddress, .good,
            "this node's external address is \(seen.joined(separator: " and "))")
    }
}
