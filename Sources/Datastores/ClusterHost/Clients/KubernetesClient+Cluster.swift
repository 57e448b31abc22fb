import ClusterModel
import MeshBase

/// A Secret, a ConfigMap, or the metadata of any other object.
struct KubernetesObject: Decodable {
    let metadata: KubernetesMetadata
    let data: [String: String]?
}

extension KubernetesClient {
    // MARK: - Nodes

    /// Lists all Nodes. The read needs a quorum.
    ///
    /// - Parameters:
    ///   - own: this agent's name. Since Kubernetes 1.32 a kubelet may read only its own Node
    ///     (AuthorizeNodeWithSelectors), so only that Node is returned then.
    ///   - serverRole: the role label that servers have.
    package func nodes(own: String?, serverRole: String = "etcd") throws(HostFailure)
        -> [DatastoreNode]
    {
        var objects = try list(.nodes, of: KubernetesNode.self, mayBeForbidden: own != nil)
        if objects == nil, let own {
            objects = try get(.nodes, own, as: KubernetesNode.self).map { [$0] }
        }
        let nodes = (objects ?? []).compactMap { DatastoreNode($0, serverRole: serverRole) }
        guard nodes.count == objects?.count ?? 0, nodes.count <= MembershipPlan.nodeLimit else {
            throw HostFailure("the API server returned a malformed list of Nodes")
        }
        return nodes
    }

    /// When a Node's kubelet last renewed its Lease, by its own clock; `nil` when there is none.
    package func leaseRenewal(of node: String) -> String? {
        struct Lease: Decodable {
            struct Spec: Decodable { let renewTime: String }
            let spec: Spec
        }
        return (try? get(.nodeLeases, node, as: Lease.self)).map { printable($0.spec.renewTime) }
    }

    /// Deletes a machine's bootstrap tokens, which also invalidates any copies.
    package func removeAgentTokens(of node: String) throws(HostFailure) {
        try removeTokens(described: K3sBootstrapToken.description(of: node))
    }

    func removeTokens(described text: String) throws(HostFailure) {
        let tokens = try list(
            .secrets, of: KubernetesObject.self, where: "type=bootstrap.kubernetes.io/token")
        let description = text.utf8.base64
        for token in tokens ?? []
        where token.data?["description"] == description
            && token.metadata.name.hasPrefix("bootstrap-token-")
        {
            try delete(.secrets, token.metadata.name)
        }
    }

    // MARK: - The join lock

    /// A ConfigMap, so that all admitting servers see the same holder.
    private static let joinLock: String = "edgevpn-swift-joining"

    /// Returns the UID of the join lock's reservation and the name of its holder.
    package func reservation() throws(HostFailure) -> (id: String, name: String)? {
        try get(.configMaps, Self.joinLock, as: KubernetesObject.self)
            .map { ($0.metadata.uid ?? "", $0.data?["node"] ?? "") }
    }

    /// Tries to acquire the join lock. Returns `false` if it is held.
    package func reserve(for name: String) throws(HostFailure) -> Bool {
        try create(
            .configMaps,
            [
                "apiVersion": "v1", "kind": "ConfigMap",
                "metadata": ["name": .string(Self.joinLock)], "data": ["node": .string(name)],
            ])
    }

    package func releaseReservation() throws(HostFailure) {
        try delete(.configMaps, Self.joinLock)
    }
}
