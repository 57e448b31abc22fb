import AdminLog
import Bootstrap
import ClusterModel
import MeshBase
import MeshNode
import RecoveryPlanning

/// Backups, and the commands that the owner key signs. They run the same ``RecoveryProcedure`` as the
/// command line, and know only what their node and the backup know.
extension AdminCommands {
    /// Does nothing if the operator keeps no backups.
    func takeBackup() {
        guard !deployment.options.contains(.noBackup), let server = servers.first,
            let node = simulation.node(of: server),
            let manifest = node.backups.manifest(at: simulation.clock(of: server).boot)
        else { return }
        backup = RecoveryBackup(
            origin: id(of: server), created: "", manifest: manifest, mesh: node.meshBackup)
    }

    /// `cluster restore BACKUP`.
    func rebuild(on index: Int) throws(DeploymentFailure) {
        guard let backup else { throw DeploymentFailure(.command, "there is no backup") }
        simulation.datastores.backupCA = backup.manifest.caHash
        try perform(.rebuild(backup), on: index)
    }

    /// `cluster restore` on a server.
    func restoreInPlace(on index: Int, without names: [String] = []) throws(DeploymentFailure) {
        try perform(.restoreInPlace(snapshot: nil, without: names), on: index)
    }

    /// `cluster keep`.
    func keep(_ history: String, on index: Int) throws(DeploymentFailure) {
        try keepAgainstLateOperator { () throws(DeploymentFailure) in
            if let kept = wantedCluster(named: history, on: index) {
                simulation.datastores.keep(kept)
            }
            try perform(.keep(.id(history)), on: index)
        }
    }

    /// `nil` unless `history` is the ID of the one that the operator wants.
    func wantedCluster(named history: String, on index: Int) -> ClusterIdentity? {
        guard let (own, rivals) = simulation.node(of: index)?.knownClusters,
            let known = ([own] + rivals).first(where: { $0.name == history })
        else { return nil }
        let datastores = simulation.datastores
        return datastores.released.first { identity in
            let cluster = datastores.clusters[identity]
            let copies = known.servers.compactMap { datastores.histories.copies[$0] }.filter {
                $0.starts.contains { $0.id == known.branch }
            }
            guard copies.allSatisfy({ $0.history.branch == cluster?.branch }) else { return false }
            return !datastores.lost.contains(identity) && identity.generation == known.id.generation
                && cluster?.founder == known.founder && cluster?.mark == known.mark
        }
    }

    func perform(_ intent: RecoveryIntent, on index: Int) throws(DeploymentFailure) {
        var procedure = try plan(on: index) { state throws(RecoveryRefusal) in
            try RecoveryProcedure(intent, state)
        }
        var present: Set<NodeID> = [id(of: index)]
        while let step = try plan(
            on: index, { state throws(RecoveryRefusal) in try procedure.next(state) })
        {
            switch step {
            // The operator agrees to every plan, and the run converges afterward.
            case .verify, .approve, .approveRisks, .awaitCluster: break
            case .refresh(let machines):
                let start = simulation.clock(of: index).boot
                try refreshRoster(on: index, including: machines)
                let elapsed = simulation.clock(of: index).boot - start
                for (id, machine) in roster(on: index)?.machines ?? [:]
                where machine.evidenceAge ?? .seconds(Int.max) <= elapsed {
                    present.insert(id)
                }
            case .contactSurvivors: try contactSurvivors(intent, on: index)
            case .forget(let nodes): try forgetAgain(nodes, on: index)
            case .replaceSponsors: try replaceSponsors(on: index)
            case .loadData:
                guard case .restoreInPlace(_, let names) = intent else { break }
                try maintain(on: index) { simulation.hosts.restore(on: $0, excluding: names) }
            case .submitOrders:
                noteEffects(of: procedure.plan, intent, present: present, on: index)
                try submit(procedure.plan, on: index)
            case .revoke(let nodes): try revokeAndWipe(nodes, on: index)
            // In every other run, the owner key is not on this server.
            case .appointVoters:
                if deployment.seed.isMultiple(of: 2) { try perform(.appoint, on: index) }
            }
        }
    }

    private func plan<Value>(
        on index: Int, _ body: (RecoveryState) throws(RecoveryRefusal) -> Value
    )
        throws(DeploymentFailure) -> Value
    {
        guard let node = simulation.node(of: index) else {
            throw DeploymentFailure(.command, "n\(index) is down")
        }
        do throws(RecoveryRefusal) {
            return try body(RecoveryState(node, at: simulation.clock(of: index).boot))
        } catch {
            throw DeploymentFailure(.command, error.text)
        }
    }

    private func contactSurvivors(_ intent: RecoveryIntent, on index: Int) throws(DeploymentFailure)
    {
        let admission = RecoveryPlan.admission(
            of: id(of: index), signedWith: run.adminKey, meshID: run.token.meshID,
            at: simulation.clock(of: index).wall)
        try require(on: index) { node in
            if case .rebuild(let backup) = intent { _ = node.restore(backup.mesh) }
            node.present(admissions: [admission].compactMap(\.self))
        }
        try run.advance(seconds: Int(RecoveryPlan.survivorTimeout.components.seconds))
    }

    private func forgetAgain(_ nodes: [NodeID], on index: Int) throws(DeploymentFailure) {
        for node in nodes {
            let version = simulation.node(of: index)?.records.ledger.version(of: node) ?? 0
            try administer(on: index) { try $0.forget(node, through: version) }
        }
    }

    private func replaceSponsors(on index: Int) throws(DeploymentFailure) {
        guard let node = simulation.node(of: index) else { return }
        let online = RecoveryState(node, at: simulation.clock(of: index).boot).members.filter(
            \.isOnline)
        let signer = AdminSigner(
            key: run.adminKey, meshID: run.token.meshID, state: node.adminLog.state,
            now: simulation.clock(of: index).wall)
        guard
            let command = try? signer.handOverInvitations(
                to: id(of: index), staying: Set(online.map(\.id))),
            !command.entries.isEmpty
        else { return }
        try require(on: index) { _ = $0.trust.submit(command, &$0.context) }
    }

    /// Records what the operator has seen and named. It does not read the orders' lists, so that a
    /// list which covers more is a violation.
    ///
    /// - Parameter present: the machines that have responded to the command. A node's own list of
    ///   online servers excuses no loss.
    private func noteEffects(
        of plan: RecoveryPlan, _ intent: RecoveryIntent, present: Set<NodeID>, on index: Int
    ) {
        guard let (own, rivals) = simulation.node(of: index)?.knownClusters else { return }
        for case .appointment(let duty, _, let generation, _) in plan.orders where duty.isFounder {
            simulation.datastores.noteAppointment(generation)
        }
        for known in [own] + rivals {
            let isNamed: Bool
            switch intent {
            case .appoint, .restoreInPlace: continue
            case .keep(.id(let kept)): isNamed = known.name != kept
            case .keep(.founder(let kept)): isNamed = known.founder != kept
            case .rebuild, .rebuildFromSnapshot, .adopt, .reset:
                let shown = known.onlineServers.filter(present.contains)
                for server in shown { simulation.datastores.histories.name(copyOn: server) }
                isNamed = known.hasQuorum && shown.count * 2 > known.onlineServers.count
            }
            guard isNamed else { continue }
            for history in simulation.hosts.histories(matching: known) {
                simulation.datastores.histories.name(history)
            }
        }
    }

    private func revokeAndWipe(_ nodes: [NodeID], on index: Int) throws(DeploymentFailure) {
        let secret = newSecret()
        try administer(on: index) { try $0.withdraw(Set(nodes), secret: secret) }
        for spare in nodes.compactMap(self.index) {
            // The event's faults have ended, so nothing else would count the spare as working again.
            let victims = model.victims
            run.reinstall(spare)
            run.traffic.updateSparedFlows()
            model.victims = victims
            simulation.start(simulation.machines[spare])
        }
    }

    private func submit(_ plan: RecoveryPlan, on index: Int) throws(DeploymentFailure) {
        for order in plan.orders(signedWith: run.adminKey, meshID: run.token.meshID) {
            try require(on: index) { try $0.cluster.execute(.order(order), &$0.context) }
        }
    }

    /// What `revoke`, `withdraw` and `forget` do before they remove the last voter.
    func handOverVote(of node: NodeID, on index: Int) throws(DeploymentFailure) {
        guard
            let duties = simulation.node(of: index)?.appointmentReport(
                at: simulation.clock(of: index).boot),
            let plan = RecoveryPlan(endorsingWithout: [node], duties, owner: run.adminKey.publicKey)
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
        try run.advance(seconds: 2)
        try run.technician.converge()
    }
}
