import Membership
import MeshBase
import MeshNode

/// Checks that the mesh and the cluster have converged, and what `doctor` and the logs report.
final class HealthChecker: DeploymentPart {
    unowned let run: DeploymentRun
    /// The cluster logs of some nodes, while no warning is allowed.
    var watchedLogs: [Int: ClusterChanges] = [:]

    init(run: DeploymentRun) { self.run = run }

    /// A server that is off for this long must be reported.
    static let detectionSeconds: Int = 40

    var convergenceProblem: DeploymentFailure? {
        clusterProblem ?? run.historyProblem ?? meshProblem ?? run.commands.leaseProblem ?? run
            .commands.scalingProblem
            ?? doctorProblem
    }

    private var meshProblem: DeploymentFailure? {
        if let text = simulation.outstandingProblems.first { return DeploymentFailure(.mesh, text) }
        return livenessProblem ?? revocationProblem ?? policyProblem ?? gatewayProblem
    }

    /// Losses that the nodes notice only after a while.
    private var gatewayProblem: DeploymentFailure? {
        guard model.isConnected else {
            return DeploymentFailure(.mesh, "no hub connects the sites")
        }
        if model.present.count == 1,
            simulation.status(of: run.commands.adminMachine)?.peers.contains(where: {
                [.alive, .suspect].contains($0.state)
            }) == true
        {
            return DeploymentFailure(.mesh, "the last machine lists others as alive")
        }
        return model.present.first {
            run.stage != .boot && model.exits[$0.index].map(model.absent.contains) == true
        }
        .map { DeploymentFailure(.reachability, "the exit node of n\($0.index) is gone") }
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
            !model.exposed.isEmpty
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

    /// With different policies, the founder's decides.
    private var wantedServers: Int {
        if let scaled = model.scaledServers { return scaled }
        guard deployment.machines.contains(where: { $0.has(.otherPolicy) }),
            let server = servers.first
        else { return deployment.wantedServers }
        return simulation.status(of: server)?.policy?.servers ?? 0
    }

    var serverSlotProblem: DeploymentFailure? {
        if simulation.datastores.released.contains(where: simulation.datastores.rejectsServers) {
            return DeploymentFailure(.cluster, "no server can join")
        }
        return servers.count >= min(wantedServers, run.eligibleServers.count)
            ? nil : DeploymentFailure(.cluster, "only \(servers) are servers")
    }

    private var policyProblem: DeploymentFailure? {
        model.present.first {
            model.deployment.access != nil && model.listedRoles[id(of: $0.index)] == nil
        }
        .map { DeploymentFailure(.reachability, "the access policy does not list n\($0.index)") }
    }

    private var clusterProblem: DeploymentFailure? {
        guard !model.clusterMachines.isEmpty else { return nil }
        let expected = model.clusterMachines
        if let waiting = expected.first(where: { !simulation.machines[$0.index].host.isRunning }) {
            let reason = simulation.status(of: waiting.index)?.cluster.reason ?? "it is down"
            return DeploymentFailure(.cluster, "n\(waiting.index) is not in the cluster: \(reason)")
        }
        let cluster = simulation.datastores.released.first.flatMap {
            simulation.datastores.clusters[$0]
        }
        let listed = (servers: cluster?.members.count ?? 0, agents: cluster?.agents.count ?? 0)

        guard listed.servers + listed.agents == expected.count, listed == simulation.clusterMembers,
            listed.servers <= wantedServers
        else {
            return DeploymentFailure(
                .cluster, "the datastore lists \(listed) of \(expected.count) machines")
        }
        // After a server has departed, an agent replaces it only minutes later.
        return run.stage == .boot ? serverSlotProblem : nil
    }

    var doctorProblem: DeploymentFailure? {
        for machine in model.present {
            for finding in run.technician.diagnostics(on: machine.index)
            where Verdict([finding]).isFailure && !finding.has(.tunnelUnproven)
                && !isIntended(finding, on: machine.index)
            {
                // The only machine that runs has reason to report that it finds no other.
                if model.present.count == 1, finding.has(.noPeers) || finding.has(.dhtUnreachable) {
                    continue
                }
                return DeploymentFailure(.doctor, "n\(machine.index) reports: \(finding.text)")
            }
        }
        return nil
    }

    /// Whether a finding only describes what the operator has planned.
    func isIntended(_ finding: Diagnostic, on index: Int) -> Bool {
        if finding.has(.policyIsolates) { return model.listedRoles[id(of: index)] != nil }
        if finding.has(.clusterLeft) { return true }
        // `checkInvitations()` follows this advice, once the datastore has removed the sponsor.
        if finding.has(.sponsorsOffline) { return true }
        if finding.has(.exitUnavailable) {
            return run.stage == .boot && model.exits[index].map(model.absent.contains) == true
        }
        return ["critical-site", "critical-relay", "servers-missing"].contains(finding.code)
    }

    /// Every observation examines every machine, so larger deployments are sampled.
    func watchLogs() {
        for index in servers + model.present.suffix(4).map(\.index) {
            watchedLogs[index] = ClusterChanges()
        }
    }

    func checkLogs() throws(DeploymentFailure) {
        for index in watchedLogs.keys.sorted() {
            let now = simulation.clock(of: index).boot
            let messages = simulation.machines[index].withNode {
                watchedLogs[index]?.observe($0, at: now)
            }
            for message in messages ?? [] where [.warning, .error].contains(message.level) {
                throw DeploymentFailure(.doctor, "n\(index) warns without a fault: \(message.text)")
            }
        }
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

    private func findings(on index: Int) -> [Diagnostic] {
        let now = simulation.clock(of: index).boot
        return simulation.machines[index].withNode {
            $0.roster(at: now).findings.filter { $0.level >= .problem }
        } ?? []
    }
}
