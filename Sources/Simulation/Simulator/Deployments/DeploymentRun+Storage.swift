import AdminLog
import MeshBase
import MeshNode

/// Worn disks, and the history that years of use leave in the admin log.
extension DeploymentRun {
    /// Enough for a change of the log to reach every member, and for a node to trust its member table.
    private static let spreadSeconds: Int = 180
    private static let pastJoins: Int = 40

    /// The machine must enforce a change that it cannot save, and must not confirm it.
    func rotateSecret(withFailingDiskOn index: Int) throws(DeploymentFailure) {
        let admin = commands.adminMachine
        guard !deployment.token.isDerived, admin != index else { return }
        let secret = commands.newSecret()
        try commands.administer(on: admin) { try $0.rotate(to: secret) }
        try waitForLog(of: admin)
        try advance(seconds: 2)
        let members = simulation.node(of: admin)?.trustReport.members ?? []
        if members.contains(where: {
            $0.id == id(of: index) && $0.confirmedDigest == digest(on: admin)
        }) {
            throw DeploymentFailure(.safety, "n\(index) confirms a log that it has not saved")
        }
    }

    /// Restarts the nodes that started with a read-only disk, as `doctor` advises after the repair.
    func repairDisks() throws(DeploymentFailure) {
        for machine in simulation.machines where machine.disk.isFailing {
            try technician.restart(machine.index) { $0.disk.repair() }
        }
    }

    func damageFiles(_ files: Int, on index: Int) {
        model.victims.insert(index)
        simulation.crash(index)
        let machine = simulation.machines[index]
        let damaged = SimulatedDisk.ReplaceableFile.allCases.filter {
            files >> $0.rawValue & 1 == 1
        }
        for file in damaged { machine.disk.lose(file) }
        simulation.tell("\(machine.name) loses its files \(damaged)")
        guard damaged.contains(.ledger) else { return }
        // Only other members can restore what it wrote.
        if model.present.count == 1 { (machine.written, model.guestHost) = ([:], nil) }
    }

    /// Short-lived machines join, and a checkpoint retires them while `sleeper` is off.
    func addHistory(whileOff sleeper: Int) throws(DeploymentFailure) {
        let admin = commands.adminMachine
        let key = simulation.machines[admin].disk.identity.signingKey
        let issuer = NodeID(simulation.random.bytes32())
        try commands.administer(on: admin) {
            try $0.invite(
                issuer: issuer, uses: Self.pastJoins, lifetime: nil, sponsors: [key.publicKey])
        }
        for _ in 0..<Self.pastJoins {
            let node = NodeID(simulation.random.bytes32())
            try commands.require(on: admin) {
                $0.trust.sponsor(
                    Joins.Request(node: node, issuer: issuer, isFirstAttempt: true), key: key,
                    &$0.context)
            }
        }
        try wait(seconds: Self.spreadSeconds) {
            simulation.node(of: admin)?.checkpointScope.confirmed.contains(key.publicKey) == true
                ? nil : DeploymentFailure(.command, "n\(admin) allows no checkpoint")
        }
        try waitForLog(of: admin)
        if sleeper != admin {
            model.victims.insert(sleeper)
            traffic.updateSparedFlows()
            simulation.crash(sleeper)
        }
        let secret = commands.newSecret()
        try commands.administer(on: admin) { try $0.rotate(to: secret) }
        if let access = model.deployment.access { try commands.apply(access) }
        let log = simulation.node(of: admin)?.adminLog.state
        // The invitation ends altogether if a wrong clock has dated other joins after its own.
        if let invitation = log?.invitation(issuer: issuer),
            invitation.joined.count >= Self.pastJoins || log?.remainingUses(of: invitation) != 0
        {
            throw DeploymentFailure(.command, "the checkpoint keeps all joins, or frees their uses")
        }
        try recover()
        try waitForLog(of: admin)
    }

    private func digest(on index: Int) -> Bytes32? {
        simulation.machines[index].withNode { $0.adminLog.state.digest }
    }

    private func waitForLog(of admin: Int) throws(DeploymentFailure) {
        try wait(seconds: Self.spreadSeconds) {
            model.present.first { digest(on: $0.index) != digest(on: admin) }.map {
                DeploymentFailure(.mesh, "n\($0.index) lacks the admin log of n\(admin)")
            }
        }
    }
}
