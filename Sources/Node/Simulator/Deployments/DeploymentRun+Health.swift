import ClusterPlan
import Membership
import MeshBase
import MeshNode

/// The invariants about the cluster, and about the findings from which `doctor` reports problems.
extension DeploymentRun {
    /// A server that is off for this long must be reported.
    private static let detectionSeconds = 40

    var convergenceProblem: DeploymentFailure? {
        clusterProblem ?? simulation.outstandingProblems.first.map { DeploymentFailure(.mesh, $0) }
            ?? livenessProblem ?? revocationProblem ?? doctorProblem
    }

    private var revocationProblem: DeploymentFailure? {
        for index in model.absent.sorted()
        where simulation.machines[index].host.isRunning
            && simulation.node(of: index)?.ownStatus == .revoked
        {
            return DeploymentFailure(
                .cluster, "n\(index) knows of its revocation, and runs its datastore")
        }
        return model.clusterMachines.first {
            model.mustClosePorts
                && simulation.node(of: $0.index).map {
                    $0.cluster.closesPorts(.open, servesLAN: true, $0.trust)
                } == false
        }.map { DeploymentFailure(.cluster, "n\($0.index) keeps the cluster's ports open") }
    }

    private var livenessProblem: DeploymentFailure? {
        let ids = model.present.map { id(of: $0.index) }
        return model.present.first { machine in
            simulation.machines[machine.index].withNode { node in
                ids.contains { node.members[$0].map { $0.state != .alive } == true }
            } == true
        }.map { DeploymentFailure(.mesh, "n\($0.index) does not list all machines as alive") }
    }

    var servers: [Int] {
        model.clusterMachines.map(\.index).filter {
            if case .server = simulation.machines[$0].disk.datastore { true } else { false }
        }
    }

    /// After a server has departed, an agent replaces it only much later.
    private var departedServers: Int {
        deployment.machines.count { $0.mayServe && !model.clusterMachines.contains($0) }
    }

    private var clusterProblem: DeploymentFailure? {
        guard deployment.token != .meshOnly, !simulation.needsOperator else { return nil }
        let expected = model.clusterMachines
        if let waiting = expected.first(where: { !simulation.machines[$0.index].host.isRunning }) {
            let reason = simulation.status(of: waiting.index)?.cluster.reason ?? "it is down"
            return DeploymentFailure(.cluster, "n\(waiting.index) is not in the cluster: \(reason)")
        }
        let cluster = simulation.datastores.released.first.flatMap {
            simulation.datastores.clusters[$0]
        }
        let listed = (servers: cluster?.members.count ?? 0, agents: cluster?.agents.count ?? 0)
        let wanted = deployment.wantedServers
        guard listed.servers + listed.agents == expected.count, listed == simulation.clusterMembers,
            (wanted - departedServers...wanted).contains(listed.servers)
        else {
            return DeploymentFailure(
                .cluster, "the datastore lists \(listed) of \(expected.count) machines")
        }
        return nil
    }

    var doctorProblem: DeploymentFailure? {
        for machine in model.present {
            var problems = simulation.machines[machine.index].withNode { $0.warnings } ?? []
            for finding in findings(on: machine.index) where !simulation.needsOperator {
                if case .serversMissing = finding.issue, servers.count < deployment.wantedServers {
                    continue
                }
                problems.append("\(finding.issue) \(finding.name)")
            }
            if let problem = problems.first {
                return DeploymentFailure(.doctor, "n\(machine.index) reports \(problem)")
            }
        }
        return nil
    }

    func checkDoctorDuringFault(_ event: DeploymentEvent) throws(DeploymentFailure) {
        guard event.seconds >= Self.detectionSeconds,
            let down = servers.first(where: { !simulation.machines[$0].isUp })
        else { return }
        for server in servers where simulation.machines[server].isUp && findings(on: server).isEmpty
        {
            throw DeploymentFailure(.doctor, "n\(server) does not report that n\(down) is down")
        }
    }

    private func findings(on index: Int) -> [ClusterFinding] {
        let now = simulation.clock(of: index).boot
        return simulation.machines[index].withNode {
            $0.clusterHealth(at: now).findings.filter { $0.level >= .problem }
        } ?? []
    }
}
