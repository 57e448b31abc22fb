import ClusterModel
import MeshBase
import NetAddress

extension Lifecycle {
    /// This node's view of the cluster, for status output.
    func view(mesh: MeshView) -> ClusterView {
        let members = members(in: mesh)
        return ClusterView(
            phase: viewPhase(mesh), role: stage.role, isServing: members.isServing,
            members: viewMembers(members),
            agents: members.knownAgents,
            reason: viewReason(mesh), isAddressFixed: stage.isAddressFixed)
    }

    private func bootstrapPhase(_ mesh: MeshView) -> ClusterView.Phase {
        switch mesh.bootstrapping.phase {
        case .none: .none
        case .refused: .refused
        case .waiting: .waiting
        case .claiming: .claiming
        case .starting: .starting
        case .ready: mesh.isParticipating ? .joining : .ready
        case .fenced: .fenced
        case .alarm: .alarm
        }
    }

    func viewPhase(_ mesh: MeshView) -> ClusterView.Phase {
        guard mesh.isParticipating else { return .none }
        switch stage {
        case .inspecting, .empty, .halted: return bootstrapPhase(mesh)
        case .bootstrapping: return .starting
        case .requesting, .starting: return .joining
        case .restarting, .paused, .running: return mesh.bootstrapping.isOwner ? .ready : .joined
        case .archivingData: return .fenced
        case .leaving(let departure): return departure.rejoinGrounds == nil ? .joined : .joining
        case .retired, .revoked: return .none
        case .alarmed: return .alarm
        }
    }

    private func viewReason(_ mesh: MeshView) -> String {
        guard mesh.isParticipating else { return "this machine does not participate in a cluster" }
        let words =
            switch stage {
            case .inspecting: "checking for an existing datastore on this machine"
            case .empty, .halted: mesh.bootstrapping.reason
            case .bootstrapping(let run):
                run.cluster == nil
                    ? "starting the datastore" : "waiting for the voters to certify the bootstrap"
            case .requesting(let attempt): attempt.answer.text
            case .starting: "starting as a member of the datastore"
            case .restarting: "starting the datastore with its existing data"
            case .paused: "the datastore is stopped"
            case .running: runningReason(mesh)
            case .archivingData(_, let grounds): grounds.reason
            case .leaving where stage.awaitsDrain: "draining this machine"
            case .leaving(let departure) where departure.rejoinGrounds != nil:
                "rejoining: waiting for a server to remove the previous member"
            case .leaving(let departure):
                departure.isRemoved
                    ? "stopping after removal from the cluster"
                    : "leaving: waiting for a server to remove this machine"
            case .retired: "this machine has left the cluster"
            case .revoked: "this machine was revoked, so its datastore is stopped"
            case .alarmed(let reason): reason
            }
        let detail = pending?.progress ?? lastError.text
        let parts = [words, detail == words ? "" : detail, mesh.conflictText]
            .filter {
                !$0.isEmpty
            }
        guard let first = parts.first, parts.count > 1 else { return parts.first ?? "" }
        return first + " (" + parts.dropFirst().joined(separator: "; ") + ")"
    }

    private func runningReason(_ mesh: MeshView) -> String {
        guard let last = observed.last else { return "waiting for the datastore to respond" }
        guard last.isHealthy else { return "the datastore is not responding" }
        return members(in: mesh).isServing
            ? "" : "this machine is not a voting member of the datastore"
    }

    private func viewMembers(_ members: MemberView) -> [ClusterMember] {
        let list = members.knownMembers
        guard !list.isEmpty else { return [] }
        let byAddress = members.mesh.nodesByAddress
        let owners = members.owners
        return list.map { member in
            let node = owners[member.name] ?? member.ipv4.flatMap { byAddress[$0] }
            return ClusterMember(
                name: member.name, node: node.flatMap { members.mesh.peers[$0]?.id },
                ipv4: member.ipv4, isVoter: !member.isLearner, isStarted: member.isStarted)
        }
    }
}
