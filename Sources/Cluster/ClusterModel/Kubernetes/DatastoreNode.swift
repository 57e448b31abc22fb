import MeshBase
import NetAddress

/// A server or an agent as the datastore lists it, such as a Kubernetes Node.
package struct DatastoreNode: Hashable, Sendable {
    /// A prefix of the object's UID, which is never reused.
    package var id: UInt64
    package var name: String
    package var ipv4: IPAddress?
    package var isServer: Bool
    /// A server whose etcd member has a vote, whether or not the member is reachable.
    package var isVoter: Bool
    package var isReady: Bool
    /// Whether the Node is being deleted and waits for a finalizer. It then counts as gone, except
    /// for a joiner with the same name.
    package var isLeaving = false
    /// `nil` for a member that has no Node.
    package var zone: ZoneLabel?
    package var cordon: NodeCordon?
    /// The boot in which the kubelet last reported.
    package var bootID: String?
    /// The Node's `spec.podCIDRs`.
    package var podNetworks: [IPPrefix] = []
    /// Whether this is a control-plane Node on which Calico or Cilium has reported that it runs.
    package var hasPodPlugin: Bool = false
    /// A server whose Node remains although its etcd member is gone, as after a restore.
    package var hasLostMember = false
    /// The ID of the server's etcd member, if known.
    package var memberID: UInt64?
    /// `false` for an etcd member that has no Node.
    package var isRegistered: Bool = true
    /// `false` for a member of a plain etcd that has never run.
    package var isStarted: Bool = true
    /// Set for an agent of a plain etcd, which registers under its node ID.
    package var nodeID: NodeID?
    /// The value of ``nameLabel``.
    var labeledName: String?
    /// The Node's own name, if ``name`` comes from ``nameLabel``.
    package private(set) var adoptedName: String?

    /// An adopted or inherited Node keeps its name. This label has its machine's name in the datastore.
    package static let nameLabel: String = "edgevpn-swift/name"

    /// The name of the Node in the Kubernetes API.
    package var objectName: String { adoptedName ?? name }

    /// Gives those Nodes the name in their label. A kubelet sets its own labels, so a name that
    /// any other Node has or claims is ignored.
    package static func applyingNameLabels(_ nodes: [DatastoreNode]) -> [DatastoreNode] {
        let uses = Dictionary(grouping: nodes.map { $0.labeledName ?? $0.name }, by: \.self)
        return nodes.map { node in
            guard let name = node.labeledName, name != node.name, uses[name]?.count == 1 else {
                return node
            }
            var renamed = node
            renamed.name = name
            renamed.adoptedName = node.name
            return renamed
        }
    }

    package init(
        id: UInt64, name: String, ipv4: IPAddress?, isServer: Bool, isVoter: Bool, isReady: Bool,
        isLeaving: Bool = false, hasLostMember: Bool = false
    ) {
        self.id = id
        self.name = name
        self.ipv4 = ipv4
        self.isServer = isServer
        self.isVoter = isVoter
        self.isReady = isReady
        self.isLeaving = isLeaving
        self.hasLostMember = hasLostMember
    }

    /// A server that is still joining: its etcd member has never had a vote.
    package var isLearner: Bool { isServer && !isVoter && !hasLostMember }

    package var member: DatastoreMember {
        DatastoreMember(id: id, name: name, ipv4: ipv4, isStarted: isStarted, isLearner: !isVoter)
    }
}

/// Decides about the servers and agents of any datastore that a driver runs.
package enum MembershipPlan {
    /// More Nodes than a mesh of the planned size has.
    package static let nodeLimit = 4096

    /// What the admitting server does next for one joiner.
    package enum AdmissionStep: Hashable, Sendable {
        /// Delete this Node, its member and its node password, then decide again.
        case remove(String)
        /// Acquire the server join lock.
        case reserve
        case grantServer
        case grantAgent
        case postpone(PostponeReason)
        case refuse(JoinRejectionReason)
        case confirm(UInt64)
    }

    /// Returns the next step for a join request.
    ///
    /// A Node with the joiner's name is removed only after the joiner confirms its ID; a node that
    /// requests to join has lost its data and node password. The joiner's predecessor is removed
    /// once Kubernetes reports it not ready and it is down in the mesh. An address alone proves
    /// nothing. A Node that is being deleted blocks only a joiner with the same name, whose kubelet
    /// would adopt the Node and then lose it.
    ///
    /// - Parameter reservation: the name of the joiner that holds the server join lock.
    package static func admissionStep(
        _ admission: Admission, nodes listed: [DatastoreNode], reservation: String?
    ) -> AdmissionStep {
        let joiner = admission.joiner
        if let own = listed.first(where: { joiner.isMember(named: $0.name, at: $0.ipv4) }) {
            return own.isLeaving || admission.replaces == own.id
                ? .remove(own.name) : .confirm(own.id)
        }
        let nodes = listed.filter { !$0.isLeaving }
        let predecessor = admission.predecessor(among: nodes.map(\.name))
        if let former = nodes.first(where: { $0.name == predecessor }) {
            let isAlive = admission.livePredecessors.contains(former.name)
            if !isAlive, !former.isReady { return .remove(former.name) }
            // The mesh and Kubernetes need a while to see that a machine is gone.
            let mayFreeSlot = admission.preference != .agent && former.isServer
            if mayFreeSlot || !isAlive || former.ipv4 == joiner.ipv4 {
                return .postpone(.anotherJoining)
            }
        }
        if let other = nodes.first(where: { $0.ipv4 == joiner.ipv4 }) {
            // An earlier attempt can leave a learner that never started and so has no name yet.
            return other.isLearner && !other.isReady ? .remove(other.name) : .refuse(.addressInUse)
        }
        if admission.preference == .agent { return .grantAgent }
        let isAnotherJoining = nodes.contains(where: \.isLearner)
        if nodes.count(where: \.isServer) >= admission.serverLimit {
            if admission.preference == .server { return .postpone(.full) }
            return isAnotherJoining ? .postpone(.anotherJoining) : .grantAgent
        }
        if let reservation {
            return reservation == joiner.name ? .grantServer : .postpone(.anotherJoining)
        }
        return isAnotherJoining ? .postpone(.anotherJoining) : .reserve
    }
}
