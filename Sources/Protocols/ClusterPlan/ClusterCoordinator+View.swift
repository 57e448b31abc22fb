import MeshBase
import NetAddress

extension ClusterCoordinator {
    /// This node's view of the cluster, for status output.
    package var view: ClusterView {
        ClusterView(
            phase: viewPhase, role: viewRole, isServing: isServing, members: viewMembers,
            agents: knownAgents,
            reason: viewReason, isAddressFixed: isAddressFixed)
    }

    private var foundingPhase: ClusterView.Phase {
        switch founding.phase {
        case .none: .none
        case .refused: .refused
        case .waiting: .waiting
        case .claiming: .claiming
        case .starting: .starting
        case .ready: isParticipating ? .joining : .ready
        case .fenced: .fenced
        case .alarm: .alarm
        }
    }

    private var viewPhase: ClusterView.Phase {
        guard isParticipating else { return .none }
        switch stage {
        case .inspecting, .empty, .halted: return foundingPhase
        case .founding: return .starting
        case .requesting, .starting: return .joining
        case .restarting, .running: return founding.isOwner ? .ready : .joined
        case .archivingData: return .fenced
        case .leaving(let departure): return departure.rejoinReason == nil ? .joined : .joining
        case .retired: return .none
        case .alarmed: return .alarm
        }
    }

    private var viewRole: DatastoreRole? {
        switch stage {
        case .founding, .halted: .server
        case .starting(_, let role), .restarting(_, let role), .running(_, let role): role
        case .leaving(let departure): departure.role
        case .inspecting, .empty, .requesting, .archivingData, .retired, .alarmed: nil
        }
    }

    private var viewReason: String {
        guard isParticipating else { return "this machine does not participate in a cluster" }
        let words =
            switch stage {
            case .inspecting: "checking for an existing datastore on this machine"
            case .empty, .halted: founding.reason
            case .founding(let run):
                run.cluster == nil
                    ? "starting the datastore" : "waiting for the voters to certify the bootstrap"
            case .requesting(let attempt): attempt.answer.text
            case .starting: "starting as a member of the datastore"
            case .restarting: "starting the datastore with its existing data"
            case .running: runningReason
            case .archivingData(_, let reason): reason
            case .leaving(let departure) where departure.rejoinReason != nil:
                "rejoining: waiting for a server to remove the previous member"
            case .leaving(let departure):
                departure.isRemoved
                    ? "stopping after removal from the cluster"
                    : "leaving: waiting for a server to remove this machine"
            case .retired: "this machine has left the cluster"
            case .alarmed(let reason): reason
            }
        let told = [words, lastErrorMessage == words ? "" : lastErrorMessage, conflictText].filter {
            !$0.isEmpty
        }
        guard let first = told.first, told.count > 1 else { return told.first ?? "" }
        return first + " (" + told.dropFirst().joined(separator: "; ") + ")"
    }

    private var runningReason: String {
        guard let last = observed.last else { return "waiting for the datastore to respond" }
        guard last.isHealthy else { return "the datastore is not responding" }
        return isServing ? "" : "this machine is not a voting member of the datastore"
    }

    private var isAddressFixed: Bool {
        switch stage {
        case .inspecting, .empty, .retired, .alarmed: false
        case .requesting(let attempt): attempt.target != nil
        case .founding, .halted, .starting, .restarting, .running, .archivingData, .leaving: true
        }
    }

    private var viewMembers: [ClusterMember] {
        let list = knownMembers
        let byAddress = nodesByAddress
        return list.map { member in
            ClusterMember(
                name: member.name, node: member.ipv4.flatMap { byAddress[$0] },
                ipv4: member.ipv4, isVoter: !member.isLearner, isStarted: member.isStarted)
        }
    }

    var nodesByAddress: [IPAddress: NodeID] {
        Dictionary(
            peers.values.compactMap { peer in peer.ipv4.map { ($0, peer.id) } },
            uniquingKeysWith: min)
    }

    /// The cluster that a fact must refer to in order to be shown.
    var shownCluster: ClusterIdentity? {
        switch stage {
        case .running(let cluster, _), .restarting(let cluster, _), .starting(let cluster, _):
            cluster
        case .inspecting, .empty, .founding, .halted, .requesting, .archivingData, .leaving,
            .retired,
            .alarmed:
            founding.readyCluster
        }
    }

    /// The agents as this machine saw them last, or as they report themselves.
    var knownAgents: [ClusterAgent] {
        if canListMembers, let observation = observed.last { return observation.agents }
        guard let cluster = shownCluster else { return [] }
        return roleFacts.filter { $0.value.cluster == cluster && $0.value.role == .agent }
            .map { ClusterAgent(name: $0.value.name, node: $0.key) }
            .sorted { ($0.name, $0.node) < ($1.name, $1.node) }
    }
}
