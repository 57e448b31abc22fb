import MeshBase
import NetAddress

/// A Node as Kubernetes lists it.
package struct K3sNode: Hashable, Sendable {
    /// The beginning of the object's uid, which no later object repeats.
    package var id: UInt64
    package var name: String
    package var ipv4: IPAddress?
    package var isServer: Bool
    /// A server whose etcd member votes.
    package var isVoter: Bool
    package var isReady: Bool
    /// It is being deleted and waits for a finalizer: for everybody but a machine of the same name
    /// it is gone.
    package var isLeaving = false
    /// The Node's `spec.podCIDRs`.
    package var podNetworks: [IPPrefix] = []

    package init(
        id: UInt64, name: String, ipv4: IPAddress?, isServer: Bool, isVoter: Bool, isReady: Bool,
        isLeaving: Bool = false
    ) {
        self.id = id
        self.name = name
        self.ipv4 = ipv4
        self.isServer = isServer
        self.isVoter = isVoter
        self.isReady = isReady
        self.isLeaving = isLeaving
    }

    package var member: DatastoreMember {
        DatastoreMember(id: id, name: name, ipv4: ipv4, isStarted: true, isLearner: !isVoter)
    }
}

extension K3sPlan {
    /// More Nodes than a mesh of the planned size has.
    package static let nodeLimit = 4096

    /// What `kubectl get nodes` is asked to print: one line of seven columns per Node.
    package static let nodeColumns =
        "custom-columns=NAME:.metadata.name,UID:.metadata.uid,"
        + "IP:.status.addresses[?(@.type==\"InternalIP\")].address,"
        + "ETCD:.metadata.labels.node-role\\.kubernetes\\.io/etcd,"
        + "VOTER:.status.conditions[?(@.type==\"EtcdIsVoter\")].status,"
        + "READY:.status.conditions[?(@.type==\"Ready\")].status,"
        + leavingColumn

    package static let leavingColumn = "GONE:.metadata.deletionTimestamp,PODS:.spec.podCIDRs[*]"

    /// Reads what `kubectl get nodes` printed with ``nodeColumns``; `nil` when a line has another
    /// shape. Versions without the condition EtcdIsVoter label a server only once it votes.
    package static func nodes(inList text: String) -> [K3sNode]? {
        var nodes: [K3sNode] = []
        for line in text.split(separator: "\n") {
            let fields = line.split(separator: " ")
            guard fields.count == 8, nodes.count < nodeLimit,
                let id = UInt64(fields[1].filter { $0 != "-" }.prefix(16), radix: 16)
            else { return nil }
            let address = fields[2].split(separator: ",").lazy.compactMap { IPAddress(String($0)) }
                .first { $0.isIPv4 }
            let isServer = fields[3] == "true"
            nodes.append(
                K3sNode(
                    id: id, name: String(fields[0].prefix(253)), ipv4: address, isServer: isServer,
                    isVoter: isServer && (fields[4] == "True" || fields[4] == "<none>"),
                    isReady: fields[5] == "True", isLeaving: fields[6] != "<none>"))
            nodes[nodes.count - 1].podNetworks = PodNetworkFile.networks(in: fields[7])
        }
        return nodes
    }

    /// Reads finalizers as `kubectl` prints them, `[a b]`, and leaves one out.
    ///
    /// - Returns: `nil` when it is not among them, or there is something that is no finalizer's name.
    package static func finalizers(inList text: String, without left: String) -> [String]? {
        let names = text.split { $0 == "[" || $0 == "]" || $0.isWhitespace }.map(String.init)
        let isFine = names.allSatisfy { name in
            name.utf8.count <= 253
                && name.allSatisfy {
                    $0.isASCII && ($0.isLetter || $0.isNumber || "./-_".contains($0))
                }
        }
        guard isFine, names.contains(left) else { return nil }
        return names.filter { $0 != left }
    }

    /// What the admitting server does next for one joiner.
    package enum AdmissionStep: Hashable, Sendable {
        /// Delete this Node, its member and its node password, then decide again.
        case remove(String)
        /// Take the one place for joining servers.
        case reserve
        case grantServer
        case grantAgent
        case postpone(PostponeReason)
        case refuse(RefusalReason)
        case confirm(UInt64)
    }

    /// - Parameters:
    ///   - reservation: the joiner that holds the place for joining servers, by its name.
    ///
    /// A Node of the joiner's own name goes only when the joiner names its id (its data and its
    /// node password are lost, since it asks without any). A Node of the same host name under an
    /// older identity goes when Kubernetes finds it not ready and no living machine of the mesh
    /// bears its name. A Node that is being deleted already stands in the way of its own name only:
    /// a kubelet that finds it there would be without a Node soon.
    package static func admissionStep(
        _ admission: Admission, nodes listed: [K3sNode], reservation: String?
    ) -> AdmissionStep {
        let joiner = admission.joiner
        if let own = listed.first(where: { $0.name == joiner.name }) {
            return own.isLeaving || admission.replaces == own.id
                ? .remove(own.name) : .confirm(own.id)
        }
        let nodes = listed.filter { !$0.isLeaving }
        if let sameAddress = nodes.first(where: { $0.ipv4 == joiner.ipv4 }) {
            return sameAddress.isReady ? .refuse(.addressInUse) : .remove(sameAddress.name)
        }
        let namesakes = nodes.filter { isFormerLife($0, of: admission) }
        if let stale = namesakes.first(where: { !$0.isReady }) { return .remove(stale.name) }
        if admission.preference == .agent { return .grantAgent }
        // Kubernetes needs a while to see that a machine is gone; its place may become free.
        if !namesakes.isEmpty { return .postpone(.anotherJoining) }
        let servers = nodes.filter(\.isServer)
        if servers.count >= admission.serverLimit {
            if admission.preference == .server { return .postpone(.full) }
            return servers.allSatisfy(\.isVoter) ? .grantAgent : .postpone(.anotherJoining)
        }
        if let reservation {
            return reservation == joiner.name ? .grantServer : .postpone(.anotherJoining)
        }
        return servers.allSatisfy(\.isVoter) ? .reserve : .postpone(.anotherJoining)
    }

    /// Whether a Node bears the joiner's host name under another identity that no living machine has.
    package static func isFormerLife(_ node: K3sNode, of admission: Admission) -> Bool {
        node.name != admission.joiner.name
            && hostLabel(node.name) == hostLabel(admission.joiner.name)
            && !admission.livingNamesakes.contains(node.name)
            && !admission.renamedMachines.contains(node.name)
    }

    /// `host` of `host-1a2b3c`.
    private static func hostLabel(_ name: String) -> Substring {
        name.dropLast(7)
    }
}
