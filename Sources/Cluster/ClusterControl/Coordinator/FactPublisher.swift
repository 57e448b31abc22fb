import ClusterModel
import MeshBase

/// Publishes this node's facts to the ledger, each only when it changes.
struct FactPublisher: Sendable {
    /// What this run published last.
    private(set) var published: [String: [UInt8]] = [:]

    var hasPublishedMembers: Bool { published[ClusterFactKey.members] != nil }

    /// Publishes the role and readiness of a running datastore, and a server's member list.
    mutating func publishProbeResult(_ members: MemberView, _ context: inout ClusterContext) {
        guard case .running(let cluster, let role) = members.stage else { return }
        let mesh = members.mesh
        var fact = RoleFact(
            cluster: cluster, role: role, isReady: members.isServing, name: mesh.ownName)
        fact.rejectsServerToken = members.observed.last?.rejectsServerToken ?? false
        // The ledger can return an entry that another run of this identity wrote.
        if let stored = mesh.roleFacts[mesh.configuration.node], stored != fact {
            published[ClusterFactKey.role] = nil
        }
        publish(ClusterFactKey.role, fact.encoded, &context)
        if role == .server, let last = members.observed.last,
            last.isHealthy || !last.members.isEmpty
        {
            let list = MemberListFact(
                cluster: cluster, members: last.members, owners: members.publishedOwners)
            publish(ClusterFactKey.members, list.encoded, &context)
        }
    }

    /// Publishes state that peers cannot observe. A node with no obstacle and no relevant role
    /// preference publishes nothing, because a mesh may have a thousand agents.
    mutating func publish(
        _ status: ClusterJoinStatus, role: DatastoreRole?, mesh: MeshView,
        _ context: inout ClusterContext
    ) {
        let isPromotable = role == .agent && mesh.configuration.role != .agent
        let previous =
            published[ClusterFactKey.joinStatus]
            ?? mesh.joinStatuses[mesh.configuration.node]?.encoded
        guard status.obstacle != .none || isPromotable || previous != nil,
            previous != status.encoded
        else { return }
        publish(ClusterFactKey.joinStatus, status.encoded, &context)
    }

    mutating func publish(_ fact: ScalingFact, mesh: MeshView, _ context: inout ClusterContext) {
        let key = ClusterFactKey.scaling
        guard published[key] != nil || mesh.scalingFacts[mesh.configuration.node] != fact else {
            return
        }
        publish(key, fact.encoded, &context)
    }

    /// A server always has this fact, which shows that it grants turns. An idle agent needs none.
    mutating func publish(
        _ fact: TurnFact, isServer: Bool, mesh: MeshView, _ context: inout ClusterContext
    ) {
        let key = ClusterFactKey.turn
        let stored = mesh.turnFacts[mesh.configuration.node] ?? (isServer ? nil : TurnFact())
        guard published[key] != nil || stored != fact else { return }
        publish(key, fact.encoded, &context)
    }

    /// Publishes that this machine has a datastore that the mesh did not bootstrap.
    mutating func publishConflict(_ caHash: Bytes32, _ context: inout ClusterContext) {
        publish(ClusterFactKey.conflict, caHash.bytes, &context)
    }

    /// Clears this machine's conflict entry.
    mutating func clearConflict(mesh: MeshView, _ context: inout ClusterContext) {
        guard mesh.conflicts[mesh.configuration.node] != nil else { return }
        publish(ClusterFactKey.conflict, [], &context)
    }

    /// Publishes that this agent has left. Machines outside the datastore have no other list of agents.
    mutating func clearAgentRole(mesh: MeshView, _ context: inout ClusterContext) {
        guard mesh.roleFacts[mesh.configuration.node]?.role == .agent else { return }
        publish(ClusterFactKey.role, [], &context)
    }

    /// Publishes that this node is no longer ready.
    mutating func publishNotReady(
        mesh: MeshView, isLeaving: Bool = false, _ context: inout ClusterContext
    ) {
        // A fact from a previous run stays in effect until it is overwritten.
        let known =
            published[ClusterFactKey.role].flatMap { try? RoleFact(decoding: $0) }
            ?? mesh.roleFacts[mesh.configuration.node]
        guard var fact = known else { return }
        fact.isReady = false
        fact.isLeaving = isLeaving
        publish(ClusterFactKey.role, fact.encoded, &context)
    }

    private mutating func publish(_ key: String, _ value: [UInt8], _ context: inout ClusterContext)
    {
        guard published[key] != value else { return }
        published[key] = value
        context.act(.publish(key: key, value: value))
    }
}
