import Bootstrap
import ClusterModel
import MeshBase

/// Human-readable descriptions of a simulation.
extension BootstrapSimulation {
    func describe(_ certificate: DecisionCertificate) -> String {
        let statement = certificate.statement
        let votes = "\(certificate.votes.count) votes"
        let generation = statement.generation
        switch statement.value {
        case .claim(let claim):
            return "\(name(of: claim.owner)) may bootstrap generation \(generation) (\(votes))"
        case .outcome(.ready(let owner, _, _)):
            return "generation \(generation) of \(name(of: owner)) is ready (\(votes))"
        case .outcome(.abandoned(let node)):
            return "generation \(generation) is abandoned by \(name(of: node)) (\(votes))"
        }
    }

    func describe(_ data: LocalDatastore) -> String {
        switch data {
        case .none: "no data"
        case .bootstrapping(let cluster): "uncertified, generation \(cluster.generation)"
        case .server(let cluster): "server of generation \(cluster.generation)"
        case .agent(let cluster): "agent of generation \(cluster.generation)"
        case .foreign: "foreign data"
        case .retired: "retired"
        }
    }

    func name(of node: NodeID) -> String {
        let number = BootstrapSimulation.number(of: node)
        return machines.first { $0.number == number }?.name ?? "a lost machine (\(number))"
    }

    /// The current status, one line per machine.
    package var statusLines: [String] {
        machines.map { machine in
            guard let view = machine.bootstrapping?.view else { return "  \(machine.name) is down" }
            let reason = view.reason.isEmpty ? "" : ": \(view.reason)"
            return "  \(machine.name) \(view.phase), generation \(view.generation), "
                + "\(describe(machine.disk.data))\(reason)"
        }
    }

    /// A one-line summary of the scenario.
    package var headline: String {
        let policy = scenario.policy
        var text =
            "seed \(seed): \(policy.mode), T \(policy.voterLimit), f \(policy.diskLosses), "
            + "q \(policy.quorum), S \(policy.servers)"
        for (name, count) in [
            ("with growth tokens", scenario.growth), ("too many", scenario.excess),
            ("lost disks", scenario.diskLosses), ("rollbacks", scenario.rollbacks),
            ("clones", scenario.clones), ("torn records", scenario.tornRecords),
            ("crashes", scenario.crashes), ("partitions", scenario.cuts),
            ("stalls", scenario.pathStalls.count),
            ("suspends", scenario.sleeps),
            ("wall clock jumps", scenario.wallJumps), ("takeovers", scenario.takeovers),
            ("inits", scenario.inits), ("resets", scenario.resets),
        ] where count > 0 {
            text += ", \(count) \(name)"
        }
        return text
    }
}
