/// A taint as the Kubernetes API encodes it.
package struct NodeTaint: Codable, Hashable, Sendable {
    package let key: String
    package let value: String?
    package let effect: String
    package let timeAdded: String?
}

/// A Node's machine, and the labels, annotations and taints that operators gave the Node. They are
/// saved when the Node is deleted, and given to the next Node of that name.
package struct NodeMetadata: Codable, Hashable, Sendable {
    /// The UID of the deleted Node.
    private var uid: String?
    /// The datastore name of the machine that had the Node, or that is about to inherit it.
    package var member: String?
    /// Orders the saved entries.
    package var sequence: Int = 0
    private var labels: [String: String] = [:]
    private var annotations: [String: String] = [:]
    private var taints: [NodeTaint] = []
    /// Kubernetes derives the taint of a cordoned Node from this.
    package private(set) var isCordoned: Bool = false

    /// What Kubernetes, K3s, kubeadm and the pod networks derive from the machine and its role.
    private static let derivedDomains: [String] = [
        "kubernetes.io", "beta.kubernetes.io", "alpha.kubernetes.io", "node.alpha.kubernetes.io",
        "kubeadm.alpha.kubernetes.io", "node.cloudprovider.kubernetes.io", "volumes.kubernetes.io",
        "csi.volume.kubernetes.io", "k3s.io", "egress.k3s.io", "etcd.k3s.cattle.io",
        "p2p.k3s.cattle.io", "flannel.alpha.coreos.com", "projectcalico.org", "network.cilium.io",
        "node.cilium.io",
    ]
    private static let derivedKeys: Set<String> = [
        "node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/etcd",
        "node-role.kubernetes.io/master", "node.kubernetes.io/instance-type",
        "node.kubernetes.io/exclude-from-external-load-balancers", DatastoreNode.nameLabel,
        ZoneLabel.siteKey, NodeCordon.annotation,
    ]

    /// For a Node that something else has deleted.
    package init() {}

    /// Whether the next Node gets nothing but the name.
    package var isEmpty: Bool {
        labels.isEmpty && annotations.isEmpty && taints.isEmpty && !isCordoned
    }

    package init(of node: KubernetesNode) {
        let metadata = node.metadata
        // A zone that the node wrote is kept too, because volumes may be tied to it.
        let labels = metadata.labels ?? [:]
        var annotations = metadata.annotations ?? [:]
        if !ZoneLabel(metadata).isOwn { annotations[ZoneLabel.annotation] = nil }
        uid = metadata.uid
        member = node.memberName
        self.labels = labels.filter { !Self.isDerived($0.key) }
        self.annotations = annotations.filter { !Self.isDerived($0.key) }
        taints = (node.spec?.taints ?? []).filter {
            !Self.isDerived($0.key) && !$0.key.hasPrefix("node.kubernetes.io/")
        }
        let cordon = NodeCordon(node)
        isCordoned = cordon.isCordoned && !cordon.isOwn
    }

    private static func isDerived(_ key: String) -> Bool {
        derivedKeys.contains(key) || derivedDomains.contains { key.hasPrefix($0 + "/") }
    }

    /// Returns what `node` must get, or `nil` if it is still the Node that is being deleted. Values
    /// that it already has are newer, and stay. The taints include its own.
    package func additions(to node: KubernetesNode) -> (
        labels: [String: String], annotations: [String: String], taints: [NodeTaint]
    )? {
        guard node.metadata.uid != uid else { return nil }
        let (present, own) = (node.metadata, node.spec?.taints ?? [])
        // An operator's zone replaces one that the node has written since.
        let replacesZone = ZoneLabel(present).isOwn && annotations[ZoneLabel.annotation] == nil
        let added = labels.filter {
            present.labels?[$0.key] == nil || $0.key == ZoneLabel.key && replacesZone
        }
        return (
            added,
            annotations.filter {
                present.annotations?[$0.key] == nil
                    && ($0.key != ZoneLabel.annotation || added[ZoneLabel.key] != nil)
            },
            own
                + taints.filter { old in
                    !own.contains { $0.key == old.key && $0.effect == old.effect }
                }
        )
    }
}
