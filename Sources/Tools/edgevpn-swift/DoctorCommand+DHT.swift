import HTTPAPI
import Operations
import ProcessSupport

/// Checks whether peers can discover this machine through the DHT.
struct DHTSection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        guard let status = try? await client?.ask(ShowStatus()), let dht = status.dht else {
            return []
        }
        guard dht.mode != "off" else {
            return [
                finding(
                    .note, "the DHT is off",
                    fix: "nodes behind NAT need the DHT to discover each other; set --dht "
                        + "public, or --dht private with --dht-bootstrap")
            ]
        }
        return [nodes(dht, status), service(dht), address(dht)].compactMap { $0 }
    }

    private func nodes(_ dht: DHTModel, _ status: StatusModel) -> DoctorFinding {
        let count = dht.nodesIPv4 + dht.nodesIPv6
        guard count == 0 else {
            return finding(
                .good, "\(dht.mode), \(dht.nodesIPv4) IPv4 and \(dht.nodesIPv6) IPv6 nodes")
        }
        if dht.mode == "private", !status.peers.contains(where: { $0.state == .alive }) {
            return finding(
                .note, "private, with no known member to bootstrap from",
                fix: "set --peer or --dht-bootstrap to the ADDRESS:PORT of a member")
        }
        // Without Internet access, peers that are already connected do not need the DHT.
        let isAlone = !status.peers.contains { $0.state == .alive }
        return finding(
            isAlone ? .problem : .note, "\(dht.mode), but no DHT node responds",
            fix: "allow outbound UDP on this network, or set --dht-bootstrap to the "
                + "ADDRESS:PORT of a DHT node")
    }

    /// Reachability matters only in the public DHT.
    private func service(_ dht: DHTModel) -> DoctorFinding? {
        guard dht.mode == "public" else { return nil }
        return dht.reachable
            ? finding(.good, "serving queries and storing \(counted(dht.storedItems, "value"))")
            : finding(.good, "client only, because no inbound query has arrived yet")
    }

    private func address(_ dht: DHTModel) -> DoctorFinding? {
        let seen = [dht.observedIPv4, dht.observedIPv6].compactMap { $0 }
        guard !seen.isEmpty else { return nil }
        return finding(.good, "this node's external address is \(seen.joined(separator: " and "))")
    }

    private func finding(_ level: DoctorFinding.Level, _ text: String, fix: String? = nil)
        -> DoctorFinding
    {
        DoctorFinding(section: "dht", level: level, text: text, fix: fix)
    }
}
