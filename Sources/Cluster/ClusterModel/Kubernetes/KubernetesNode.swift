import NetAddress

/// The part of a Kubernetes object's metadata that the drivers read.
package struct KubernetesMetadata: Decodable, Sendable {
    package let name: String
    package let uid: String?
    package let resourceVersion: String?
    package let finalizers: [String]?
    let labels: [String: String]?
    let annotations: [String: String]?
    let deletionTimestamp: String?
}

/// A Node as the Kubernetes API encodes it.
package struct KubernetesNode: Decodable, Sendable {
    struct Spec: Decodable {
        let podCIDRs: [String]?
        let taints: [NodeTaint]?
        let unschedulable: Bool?
    }

    struct Status: Decodable {
        let addresses: [Address]?
        let conditions: [Condition]?
        let nodeInfo: NodeInfo?
    }

    struct NodeInfo: Decodable {
        let kubeletVersion: String?
        let bootID: String?
    }

    struct Address: Decodable {
        let type: String?
        let address: String?
    }

    struct Condition: Decodable {
        let type: String?
        let status: String?
        let reason: String?
    }

    package let metadata: KubernetesMetadata
    let spec: Spec?
    let status: Status?

    package var kubeletVersion: String { status?.nodeInfo?.kubeletVersion ?? "unknown" }

    /// The name of its machine in the datastore.
    package var memberName: String { metadata.labels?[DatastoreNode.nameLabel] ?? metadata.name }
    /// The flags with which K3s runs there.
    package var k3sArguments: String? { metadata.annotations?["k3s.io/node-args"] }

    package var isReady: Bool {
        status?.conditions?.contains { $0.type == "Ready" && $0.status == "True" } ?? false
    }
}

extension DatastoreNode {
    /// Returns `nil` for an object without a valid UID.
    ///
    /// K3s versions without the condition EtcdIsVoter label a server only once it votes. The
    /// condition's status is False for an unreachable voter too, so only its reason is read:
    /// MemberNotLearner, Unhealthy, MemberIsLearner or NotAMember (`manageLearners` and
    /// `setEtcdStatusCondition` in K3s' pkg/etcd/etcd.go). An unknown reason counts as a voter,
    /// because a voter is never evicted.
    ///
    /// - Parameter serverRole: the role label that servers have.
    package init?(_ object: KubernetesNode, serverRole: String) {
        let metadata = object.metadata
        guard let uid = metadata.uid,
            let id = UInt64(uid.filter { $0 != "-" }.prefix(16), radix: 16)
        else { return nil }
        let conditions = object.status?.conditions ?? []
        let addresses = (object.status?.addresses ?? []).filter { $0.type == "InternalIP" }
        let vote = conditions.first { $0.type == "EtcdIsVoter" }?.reason
        let isServer = metadata.labels?["node-role.kubernetes.io/" + serverRole] == "true"
        let hasLostMember = isServer && vote == "NotAMember"
        self.init(
            id: id, name: String(metadata.name.prefix(253)),
            ipv4: addresses.compactMap { IPAddress($0.address ?? "") }.first(where: \.isIPv4),
            isServer: isServer, isVoter: isServer && !hasLostMember && vote != "MemberIsLearner",
            isReady: object.isReady,
            isLeaving: metadata.deletionTimestamp != nil, hasLostMember: hasLostMember)
        labeledName = metadata.labels?[Self.nameLabel]
        zone = ZoneLabel(metadata)
        cordon = NodeCordon(object)
        bootID = object.status?.nodeInfo?.bootID
        // A worker's kubelet can report any condition, but cannot give its Node this label.
        hasPodPlugin =
            metadata.labels?["node-role.kubernetes.io/control-plane"] != nil
            && conditions.contains {
                $0.type == "NetworkUnavailable" && ["CalicoIsUp", "CiliumIsUp"].contains($0.reason)
            }
        podNetworks = PodNetworkFile.networks(
            in: (object.spec?.podCIDRs ?? []).joined(separator: ","))
    }
}
