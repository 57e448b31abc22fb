import MeshBase

/// The liveness of a node in the mesh.
package enum MachinePresence: Hashable, Sendable {
    case here
    /// The node announced a graceful shutdown.
    case stopped
    /// The node was reachable and stopped responding.
    case silent
    /// The node has not been seen since this node started.
    case unheard
}

/// The cluster's machines as one node knows them at one instant: the datastore's member list, and
/// each machine's role, history, state and data. The guard and the findings derive from it.
package struct Roster: Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// Its node does not respond, or has not been seen since this node started.
        case unreachable
        /// Its node responds, but it has no working datastore in this node's history.
        case reachable
        case leaving
        case working
    }

    package enum DataVerdict: String, Codable, Hashable, Sendable, CaseIterable {
        case unchallenged
        /// The last comparison found that no majority has this server's data.
        case differs
    }

    package struct Machine: Hashable, Sendable {
        /// The hostname, with ID digits appended if several machines share it.
        package var name: String
        package var presence: MachinePresence
        /// The published role; `nil` if there is none yet.
        package var role: DatastoreRole?
        /// Whether its local datastore works.
        package var isReady: Bool
        /// `nil` until the machine has published it.
        package var joinStatus: ClusterJoinStatus?
        /// See ``ClusterPeer/mayServe``.
        package var mayServe: Bool
        /// Whether the access policy allows it to be an agent.
        package var isListedAsAgent: Bool = true
        /// Whether it has not been seen since this node's recent start, or shut down recently.
        package var mayBeBooting: Bool
        /// Whether it was declared dead so recently that other machines may yet follow.
        package var hasJustFailed: Bool = false
        /// Whether it has been away for no longer than a reboot takes.
        package var wasRecentlyOnline: Bool = false
        /// See ``MemberView/slotSuccessors``.
        package var succeedsServer: Bool = false
        /// See ``Observation/rejectsServerToken``.
        package var rejectsServerToken: Bool = false
        /// Whether it has asked to be removed, which the member list shows later. It votes until then.
        package var isLeaving: Bool = false
        /// `false` while ``presence`` only assumes that a machine which was never seen is here.
        package var isObserved: Bool = true
        package var isInOtherHistory: Bool = false
        package var data: DataVerdict = .unchallenged
        /// The time since it last responded to a refresh; `nil` if it never has.
        package var evidenceAge: Duration?

        package var state: State {
            guard presence == .here, isObserved else { return .unreachable }
            guard role != nil, !isInOtherHistory else { return .reachable }
            return isLeaving ? .leaving : isReady ? .working : .reachable
        }

        /// Only a machine without data requests its admission. A voter is an agent again if it, or
        /// the server that lists it, has returned from a disk image.
        fileprivate var lacksServerData: Bool {
            guard presence == .here, !mayBeBooting, let obstacle = joinStatus?.obstacle else {
                return false
            }
            return obstacle == .noServer || obstacle == .postponed
                || obstacle == .none && role == .agent
        }

        package init(
            name: String, presence: MachinePresence = .here, role: DatastoreRole? = nil,
            isReady: Bool = true, joinStatus: ClusterJoinStatus? = nil, mayServe: Bool = true,
            mayBeBooting: Bool = false
        ) {
            self.name = name
            self.presence = presence
            self.role = role
            self.isReady = isReady
            self.joinStatus = joinStatus
            self.mayServe = mayServe
            self.mayBeBooting = mayBeBooting
        }
    }

    package struct Member: Hashable, Sendable {
        /// The datastore name; empty before the member's first start.
        package var name: String
        /// The node that has the member's address, if any.
        package var node: NodeID?
        package var isVoter: Bool
        package var isStarted: Bool
        /// Whether it has failed to start or catch up for longer than a join takes.
        package var isStalled: Bool
        /// Whether another server no longer lists it. This machine learns that with its next probe.
        package var isRemovedElsewhere: Bool = false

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

    /// The local node.
    package var node: NodeID
    package var bootstrapping: BootstrapSummary.Phase = .ready
    /// All known machines, including this one.
    package var machines: [NodeID: Machine] = [:]
    package var members: [Member] = []
    package var agents: [ClusterAgent] = []
    /// The target number of servers.
    package var serverLimit: Int = 3
    /// What `cluster scale` has set, and whether the cluster has yet to reach it.
    package var serverTarget: ServerTarget?
    package var isScaling: Bool = false
    package var scalingFacts: [NodeID: ScalingFact] = [:]
    package var isUpgrading: Bool = false
    package var isRestoring: Bool = false
    package var turns: [NodeID: TurnFact] = [:]
    /// Nodes that were revoked with the admin key.
    package var revoked: Set<NodeID> = []
    /// Nodes for which an operator has run `forget`. The servers remove those that are down.
    package var forgotten: Set<NodeID> = []
    /// The local datastore's last error message, for display only.
    package var detail: String = ""
    package var fault: DatastoreFault?
    package var split: RosterEvidence.Split = .none
    /// Whether the last probe found this machine to be a voter with a quorum.
    package var isVotingServer: Bool = false
    /// The time until the node retries what has failed on this machine.
    package var retryDelay: Duration?
    /// Whether this machine is the founder and its datastore failed to start.
    package var isFounderStartFailing = false
    /// Whether the cluster can be restored from a single server's data.
    package var isRestorable: Bool = false
    package var condition = LocalCondition.working
    /// Whether the cluster was adopted, so that its other machines follow by themselves.
    package var isAdopted: Bool = false
    /// See ``Observation/isFull``.
    package var isFull: Bool = false
    /// See ``Observation/alarm``.
    package var etcdAlarm: EtcdAlarm?
    /// Whether this machine's datastore exited or failed to start several times in a row.
    package var isCrashLooping = false
    /// Whether this machine's datastore has been down for longer than a start takes.
    package var isOutageLong = false
    /// For how long this machine has been on its way into the cluster, or has waited for others.
    package var timePending: Duration = .zero
    /// Whether the other servers of some history have a quorum without this machine.
    package var othersHaveQuorum = false
    /// Whether machines that were powered on together with this one may still be booting.
    package var hasJustStarted = false
    /// The option to set so that this machine runs a datastore; `nil` if no option would help.
    package var entryOption: Remedy.Option?
    /// Whether ``members`` is the newest list that can be expected.
    package var isMemberListReliable = true
    /// Whether ``agents`` comes from the agents' own reports, which outlast their removal.
    package var areAgentsSelfReported: Bool = false
    package var siteFacts: [NodeID: SiteFact] = [:]
    /// The server whose maintenance has made progress recently.
    package var maintainer: NodeID?
    /// See ``LeaderPlacement/overdue(at:)``.
    package var misplacedLeader: LeaderPlacement.Misplacement?
    /// The cluster's value of `--cluster`.
    package var datastore: String = ""
    /// The lease voters, as far as this node knows them.
    package var leaseVoters: [NodeID] = []
    /// Whether a new machine could verify the cluster's bootstrap certificate.
    package var isCertificateVerifiable: Bool = true
    /// Whether the mesh has an admin key, which can close the token.
    package var isTokenClosable: Bool = false
    /// The remedy for this node's bootstrap alarm.
    package var alarmRemedy: Remedy = Remedy()
    /// The text of that alarm. A split brain raises it long after the bootstrap.
    package var alarm: String?

    package init(node: NodeID) { self.node = node }
}

// MARK: - Servers and the quorum

extension Roster {
    package var voters: [Member] { members.filter { $0.isVoter && $0.isStarted } }

    /// Whether the member's node is reachable and has not reported a datastore failure.
    package func answers(_ member: Member) -> Bool {
        guard let machine = member.node.flatMap({ machines[$0] }) else { return false }
        return machine.presence == .here && !machine.isInOtherHistory && !isEmpty(member)
            && (machine.isReady || machine.isLeaving || machine.role != .server)
    }

    /// Whether the member's machine has given up its data, and no server can admit it again. While
    /// a server works, the same facts may only lag behind a join.
    func isEmpty(_ member: Member) -> Bool {
        func machine(_ member: Member) -> Machine? { member.node.flatMap { machines[$0] } }
        return machine(member)?.lacksServerData == true
            && !voters.compactMap(machine).contains {
                $0.presence == .here && $0.role == .server && $0.isReady
                    && !$0.lacksServerData
            }
    }

    /// The number of responsive voters.
    package var answering: Int { voters.count { answers($0) } }

    /// Whether the datastore has a quorum; `true` while its members are unknown.
    package var hasQuorum: Bool { voters.isEmpty || Majority(answering, of: voters.count).isMet }

    /// The voters that have reported a working datastore. ``hasQuorum`` needs no such evidence.
    package var workingVoters: Majority {
        Majority(
            voters.count { $0.node.flatMap { machines[$0] }?.state == .working }, of: voters.count)
    }

    var hasOtherWorkingServer: Bool {
        machines.contains {
            $0 != node && $1.role == .server && $1.mayServe && $1.state == .working
        }
    }

    /// The lease voters that are online once `excluded` are gone.
    package func leaseQuorum(without excluded: Set<NodeID> = []) -> Majority {
        let online = leaseVoters.count { machines[$0]?.presence == .here && !excluded.contains($0) }
        return Majority(online, of: leaseVoters.count)
    }

    /// The number of voters whose nodes are reachable, regardless of datastore health.
    var present: Int { voters.count { $0.node.flatMap { machines[$0] }?.presence == .here } }

    /// Whether unreachable machines alone explain a lost quorum.
    package var isMajorityUnreachable: Bool { !Majority(present, of: voters.count).isMet }

    /// The number of responding voters to report. Reachable servers cannot work without a quorum,
    /// so they do not count as failed while the majority is unreachable.
    package var responding: Int { isMajorityUnreachable ? present : answering }

    var serversRejectingToken: [NodeID] {
        voters.filter(answers).compactMap(\.node).filter {
            machines[$0]?.rejectsServerToken == true
        }
    }

    /// The online machines whose nodes run with a datastore, and those of them that may be servers.
    package var configuredMachines: (all: [NodeID], willing: [NodeID]) {
        let all = machines.keys.sorted().filter {
            machines[$0]?.presence == .here && machines[$0]?.joinStatus != nil
                && siteFacts[$0]?.preference != RolePreference.none
                && siteFacts[$0]?.hasLeftCluster != true
        }
        return (
            all, all.filter { [.auto, .server].contains(machines[$0]?.joinStatus?.preference) }
        )
    }

    /// The voters that do not respond.
    var failingServers: [NodeID] { voters.filter { !answers($0) }.compactMap(\.node) }

    /// The unreachable servers.
    package var unreachableServers: [NodeID] {
        members.compactMap(\.node).filter { machines[$0]?.presence != .here }
    }
}

// MARK: - Leaving

extension Roster {
    /// Whether the member is being removed at its own request.
    func isDeparting(_ member: Member) -> Bool {
        answers(member) && member.node.flatMap { machines[$0] }?.isLeaving == true
    }

    /// The number of servers that remain without `server`. For a few seconds, the member list still
    /// has those that have left.
    package func remainingServers(without server: NodeID) -> Int {
        members.count { $0.node != server && $0.node.flatMap { machines[$0] }?.isLeaving != true }
    }

    /// Returns the finding that prevents this machine's removal, if any.
    ///
    /// etcd removes a running voter only if a majority of the remaining voters responds.
    func leaveBlocker(among findings: [Diagnostic]) -> Diagnostic? {
        let remaining = voters.filter { $0.node != node && !isDeparting($0) }
        let down = remaining.filter { !answers($0) }
        guard !down.isEmpty, !Majority(remaining.count - down.count, of: remaining.count).isMet
        else { return nil }
        let causes = down.flatMap(memberFindings).map(\.text)
        return findings.first { $0.isAboutQuorum || causes.contains($0.text) }
    }
}
