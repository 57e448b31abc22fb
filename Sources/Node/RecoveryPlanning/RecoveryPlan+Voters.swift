import AdminLog
import Bootstrap
import MeshBase
import MeshNode

/// The plan that takes over the duties of voters that are gone, or whose limits are nearly used up.
/// The cluster keeps running.
extension RecoveryPlan {
    mutating func planVoters(_ state: RecoveryState) throws(RecoveryRefusal) {
        let duties = state.duties
        guard duties.cluster.caHash != nil,
            let server = state.firstVoter(among: duties.onlineServers)
        else {
            throw RecoveryRefusal(
                "no server of a cluster is online",
                fix: "run `edgevpn-swift doctor` for the next step")
        }
        summary = "nothing to do: the voters have a majority"
        if let endorsement = Self.endorsement(duties) {
            steps.append("bootstrap: new machines accept its certificate without its voters")
            orders.append(endorsement)
            summary = "endorsed the bootstrap"
        }
        guard !duties.hasLeaseQuorum || duties.areLeasesNearlyFull else { return }
        steps.append(
            "leases: \(state.label(server)) becomes the first of new voters, with higher fencing numbers"
        )
        if duties.hasLeaseQuorum {
            steps.append("leases: every held lease ends, and all lease names become free")
        } else {
            risks.append(
                AdminRisk(
                    .none,
                    "if the previous lease voters are only cut off, both sides can grant a lease until they meet",
                    fix: "the new holders have higher fencing numbers"))
        }
        orders.append(
            .appointment(
                .leaseVoter, subject: server.bytes, generation: try duties.nextGeneration()))
        summary = "appointed new lease voters; `lock` and `elect` work again in 20 s"
    }

    /// The plan that keeps the cluster open to new machines before `nodes` lose their membership;
    /// `nil` if a voter of its bootstrap remains.
    package init?(endorsingWithout nodes: Set<NodeID>, _ duties: AppointmentReport, owner: NodeID) {
        guard !nodes.isEmpty, nodes.isSuperset(of: duties.voters),
            let endorsement = Self.endorsement(duties)
        else { return nil }
        self.owner = owner
        orders = [endorsement]
    }

    private static func endorsement(_ duties: AppointmentReport) -> Order? {
        duties.unendorsedHash.map {
            .appointment(.endorsement, subject: $0, generation: duties.cluster.id.generation)
        }
    }
}

extension RecoveryState {
    /// The server that begins a new chain of lease voters. This node comes first, because another
    /// server can fail between its response and the order.
    func firstVoter(among onlineServers: [NodeID]) -> NodeID? {
        onlineServers.contains(node) ? node : onlineServers.first
    }
}
