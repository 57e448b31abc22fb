import ClusterModel
import MeshBase
import NetAddress

extension MeshView {
    func datastoreName(of peer: ClusterPeer) -> String {
        configuration.kind.name(ofMachine: peer.hostname, node: peer.id)
    }

    /// This node's own name in the datastore.
    var ownName: String {
        let hostname = peers[configuration.node]?.hostname ?? configuration.hostname
        return configuration.kind.name(ofMachine: hostname, node: configuration.node)
    }

    /// This machine's identity for certificates, once its IPv4 address is settled.
    var hostIdentity: HostIdentity? {
        peers[configuration.node].flatMap { identity(of: $0) }
    }

    func identity(of peer: ClusterPeer) -> HostIdentity? {
        guard let ipv4 = peer.ipv4, ipv4.isIPv4 else { return nil }
        return HostIdentity(
            name: datastoreName(of: peer), node: peer.id, ipv4: ipv4, ipv6: peer.ipv6,
            dnsName: "\(peer.dnsLabel).\(configuration.zone)")
    }

    /// Whether no other machine that may be alive has the same hostname.
    func hasUniqueHostname(_ peer: ClusterPeer, at now: BootInstant) -> Bool {
        !peers.values.contains {
            $0.id != peer.id && $0.hostname.lowercased() == peer.hostname.lowercased()
                && mayBeAlive($0, gracePeriod: ClusterTiming.discoveryPeriod, at: now)
        }
    }

    var nodesByAddress: [IPAddress: NodeID] {
        Dictionary(
            peers.values.compactMap { peer in peer.ipv4.map { ($0, peer.id) } },
            uniquingKeysWith: min)
    }

    /// Maps a datastore client to its node; `nil` for machines outside the mesh.
    func agent(of client: DatastoreClient) -> ClusterAgent? {
        if let owner = owners[client.name] { return ClusterAgent(name: client.name, node: owner) }
        let known = peers.values.filter { peer in
            peer.isAtAddress(client.ipv4, of: client.name)
                || datastoreName(of: peer) == client.name
        }
        // A revoked node is identified by the role fact that it published earlier.
        let former = roleFacts.filter { peers[$0.key] == nil && $0.value.name == client.name }
        return (known.map(\.id).min() ?? former.keys.min())
            .map { ClusterAgent(name: client.name, node: $0) }
    }
}
