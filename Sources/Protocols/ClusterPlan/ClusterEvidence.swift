import MeshBase

/// Whether a machine of the mesh answers.
package enum MachinePresence: Hashable, Sendable {
    case here
    /// It said good-bye: somebody stopped its node.
    case stopped
    /// It was there and does not answer any more.
    case silent
    /// Nothing was heard of it since this node started.
    case unheard
}

/// Everything from which one machine judges the cluster at one moment: what the datastore lists, what
/// machines say of themselves, and who answers.
package struct ClusterEvidence: Hashable, Sendable {
    package struct Machine: Hashable, Sendable {
        /// Its host name; with digits of its id where several machines bear that.
        package var name: String
        package var presence: MachinePresence
        /// What it is in the datastore; `nil` while it did not say.
        package var role: DatastoreRole?
        /// Whether its part of the datastore works.
        package var isReady: Bool
        /// `nil` for released members, which do not publish it.
        package var standing: ClusterStanding?
        /// See ``ClusterPeer/mayServe``.
        package var mayServe: Bool
        /// Whether it was not heard from since a recent start of this node, or shut down recently.
        package var mayBeBooting: Bool

        package init(
            name: String, presence: MachinePresence = .here, role: DatastoreRole? = nil,
            isReady: Bool = true, standing: ClusterStanding? = nil, mayServe: Bool = true,
            mayBeBooting: Bool = false
        ) {
            self.name = name
            self.presence = presence
            self.role = role
            self.isReady = isReady
            self.standing = standing
            self.mayServe = mayServe
            self.mayBeBooting = mayBeBooting
        }
    }

    package struct Member: Hashable, Sendable {
        /// In the datastore; empty before its first start.
        package var name: String
        /// The machine behind it, where one of the mesh has its address.
        package var node: NodeID?
        package var isVoter: Bool
        package var isStarted: Bool
        /// It has neither started nor caught up for longer than joining takes.
        package var isStalled: Bool

        package init(
            name: String, node: NodeID?, isVoter: Bool = true, isStarted: Bool = true,
            isStalled: Bool = false
        ) {
            self.name = name
            self.node = node
            self.isVoter = isVoter
            self.isStarted = isStarted
            self.isStalled = isStalled
        }
    }

    /// The machine that judges.
    package var node: NodeID
    package var founding: FoundingSummary.Phase
    /// Every known one of the mesh, the judging one included.
    package var machines: [NodeID: Machine]
    package var members: [Member]
    package var agents: [ClusterAgent]
    /// How many servers are wanted.
    package var serverLimit: Int
    /// Machines whose certificates the mesh's root took back.
    package var revoked: Set<NodeID>
    /// The last trouble of this machine's datastore, in its own words; it decides nothing.
    package var detail: String
    /// Whether the datastore that this machine is to found did not start.
    package var isFoundingInVain = false
    /// Whether one server's data can become a cluster again without the others.
    package var isRestorable: Bool
    package var condition = LocalCondition.working
    /// Whether this machine's datastore exited or failed to start several times in a row.
    package var isCrashLooping = false
    /// Whether this machine's datastore has been down for longer than a start takes.
    package var isOutageLong = false
    /// Whether the other servers have a quorum. Set only while this machine's datastore is down.
    package var othersHaveQuorum = false
    /// Whether machines that were powered on together with this one may still be booting.
    package var hasJustStarted = false
    /// Whether ``members`` is the newest list that can be expected.
    package var isMemberListReliable = true

    package init(
        node: NodeID, founding: FoundingSummary.Phase = .ready,
        machines: [NodeID: Machine] = [:], members: [Member] = [], agents: [ClusterAgent] = [],
        serverLimit: Int = 3, revoked: Set<NodeID> = [], detail: String = "",
        isRestorable: Bool = false
    ) {
        self.node = node
        self.founding = founding
        self.machines = machines
        self.members = members
        self.agents = agents
        self.serverLimit = serverLimit
        self.revoked = revoked
        self.detail = detail
        self.isRestorable = isRestorable
    }
}

// MARK: - Servers and the quorum

extension ClusterEvidence {
    package var voters: [Member] { members.filter { $0.isVoter && $0.isStarted } }

    /// Whether the member's machine answers and its datastore works, as far as anybody said.
    package func answers(_ member: Member) -> Bool {
        guard let machine = member.node.flatMap({ machines[$0] }) else { return false }
        return machine.presence == .here && (machine.isReady || machine.role != .server)
    }

    /// Voters that answer.
    package var answering: Int { voters.count { answers($0) } }

    /// Whether the datastore can decide; `true` while nobody knows its members.
    package var hasQuorum: Bool { voters.isEmpty || answering * 2 > voters.count }

    /// Voters whose machines answer, whatever their datastores do.
    var present: Int { voters.count { $0.node.flatMap { machines[$0] }?.presence == .here } }

    /// Whether the machines that do not answer are enough to explain a lost quorum.
    var isLostByAbsence: Bool { present * 2 <= voters.count }

    /// Servers whose machines do not answer.
    var absentees: [NodeID] {
        members.compactMap(\.node).filter { machines[$0]?.presence != .here }
    }
}

// MARK: - Succession

/// Who takes the place of a server that left or was removed.
package enum ServerSuccession: Hashable, Sendable {
    /// There are as many servers as are wanted, or nobody knows yet.
    case complete
    /// Members change only while all voters answer and nobody is joining.
    case postponed
    /// No agent may and wants to become a server.
    case nobody
    case heir(NodeID)
}

extension ClusterEvidence {
    /// One agent at a time, the one with the lowest id: everybody comes to the same answer.
    package var succession: ServerSuccession {
        guard founding == .ready, !members.isEmpty, members.count < serverLimit else {
            return .complete
        }
        let isUnderWay = machines.values.contains {
            $0.presence == .here && $0.standing?.obstacle == .becomesServer
        }
        guard isMemberListReliable, !isUnderWay,
            members.allSatisfy({ $0.isVoter && $0.isStarted && answers($0) })
        else { return .postponed }
        let heirs = machines.filter { _, machine in
            machine.presence == .here && machine.role == .agent && machine.isReady
                && machine.mayServe && machine.standing?.preference == .auto
        }
        return heirs.keys.min().map { .heir($0) } ?? .nobody
    }
}
