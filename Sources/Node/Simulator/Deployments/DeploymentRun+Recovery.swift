import ClusterPlan
import Consensus
import MeshBase
import MeshNode
import RecoveryPlanning

/// Backups, and the commands that the owner key signs. They run the same ``RecoveryPlan`` as the
/// command line, and know only what their node and the backup know.
extension DeploymentRun {
    /// Long enough for a node to find that the servers are gone, or for a new cluster to start.
    private static let outageSeconds: Int = 40

    /// Does nothing if the operator keeps no backups.
    func takeBackup() {
        guard !deployment.options.contains(.noBackup), let server = servers.first,
            let node = simulation.node(of: server),
            let manifest = node.backupManifest(at: simulation.clock(of: server).boot)
        else { return }
        backup = RecoveryBackup(
            origin: id(of: server), created: "", manifest: manifest, mesh: node.meshBackup)
    }

    /// `cluster restore BACKUP`.
    func rebuild(on index: Int, isDrill: Bool = false) throws(DeploymentFailure) {
        guard let backup else { throw DeploymentFailure(.command, "there is no backup") }
        simulation.datastores.backupCA = backup.manifest.caHash
        try perform(.rebuild(backup), on: index, isDrill: isDrill)
    }

    /// - Parameter isDrill: whether the operator wants the present cluster to continue.
    func perform(_ intent: RecoveryIntent, on index: Int, isDrill: Bool = false)
        throws(DeploymentFailure)
    {
        var plan = try plan(intent, on: index)
        if plan.contactsSurvivors {
            let admission = RecoveryPlan.admission(
                of: id(of: index), signedWith: adminKey, meshID: token.meshID,
                at: simulation.clock(of: index).wall)
            try require(on: index) { node in
                if case .rebuild(let backup) = intent { _ = node.restore(backup.mesh) }
                node.present(admissions: [admission].compactMap(\.self))
            }
            try run(seconds: Int(RecoveryPlan.survivorTimeout.components.seconds))
            plan = try self.plan(intent, on: index)
        }
        for case .appointment(let duty, _, let generation, _) in plan.orders where duty.isFounder {
            simulation.datastores.noteAppointment(generation, isDrill: isDrill)
        }
        try submit(plan, on: index)
    }

    private func plan(_ intent: RecoveryIntent, on index: Int) throws(DeploymentFailure)
        -> RecoveryPlan
    {
        guard let node = simulation.node(of: index) else {
            throw DeploymentFailure(.command, "n\(index) is down")
        }
        do throws(RecoveryRefusal) {
            return try RecoveryPlan(
                intent, RecoveryState(node, at: simulation.clock(of: index).boot))
        } catch {
            throw DeploymentFailure(.command, error.text)
        }
    }

    private func submit(_ plan: RecoveryPlan, on index: Int) throws(DeploymentFailure) {
        for order in plan.orders(signedWith: adminKey, meshID: token.meshID) {
            try require(on: index) { try $0.cluster.execute(.order(order), &$0.context) }
        }
    }

    /// What `revoke`, `withdraw` and `forget` do before they remove the last voter.
    func handOverVote(of node: NodeID, on index: Int) throws(DeploymentFailure) {
        guard
            let duties = simulation.node(of: index)?.dutyReport(
                at: simulation.clock(of: index).boot),
            let plan = RecoveryPlan(endorsingWithout: [node], duties, owner: adminKey.publicKey)
        else { return }
        try submit(plan, on: index)
    }

    /// New machines that meet no survivor bootstrap an empty cluster. No finding can report that.
    func replaceEmptyCluster() throws(DeploymentFailure) {
        let datastores = simulation.datastores
        guard let server = servers.first, let current = datastores.released.last,
            !datastores.lost.isEmpty
        else { return }
        guard let backup else {
            // Only a survivor or a backup knows the previous fencing numbers.
            if datastores.lost.contains(where: { $0.generation >= current.generation }) {
                fencingNumber = 0
            }
            return
        }
        guard current.caHash != backup.manifest.caHash else { return }
        try rebuild(on: server)
        try run(seconds: 2)
        try converge()
    }

    // MARK: - Events

    /// Rebuilds on a reinstalled machine without a network, which then boots into the mesh. Does
    /// nothing if the cluster or the mesh needs that machine.
    func abandonDrill(on index: Int) throws(DeploymentFailure) {
        guard backup != nil, mayRebuild(on: index), !servers.contains(index) || servers.count >= 3,
            model.deployment.machine(index)?.has(.hub) == false
        else { return }
        simulation.split([index])
        reinstall(index)
        updateSparedFlows()
        simulation.start(simulation.machines[index])
        try run(seconds: 2)
        try rebuild(on: index, isDrill: true)
        try run(seconds: Self.outageSeconds)
        simulation.shutDown(index)
    }

    /// Rebuilds while every server is off. The servers then boot with their data.
    func rebuildWithoutServers(on index: Int) throws(DeploymentFailure) {
        guard backup != nil, mayRebuild(on: index), !servers.contains(index) else { return }
        model.mayNeedOperator = true
        model.victims.formUnion(servers)
        for server in servers { simulation.crash(server) }
        updateSparedFlows()
        try run(seconds: Self.outageSeconds)
        try rebuild(on: index)
        try run(seconds: Self.outageSeconds)
    }

    private func mayRebuild(on index: Int) -> Bool {
        let settings = simulation.machines[index].settings
        return model.clusterMachines.contains { $0.index == index } && settings.runsDatastore
            && settings.clusterRole != .agent
    }
}
