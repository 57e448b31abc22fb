import AdminLog
import ClusterPlan
import Consensus
import Cryptography
import MeshBase
import MeshNode

/// The owner's appointments, as the commands sign them, and the invariants about leases and invitations.
extension DeploymentRun {
    /// Longer than a restarted or an appointed voter waits, by a clock that may be slow.
    private static let leaseSeconds: Int = 90

    private func duties(on index: Int) throws(DeploymentFailure) -> DutyReport {
        let now = simulation.clock(of: index).boot
        guard let report = simulation.machines[index].withNode({ $0.dutyReport(at: now) }) else {
            throw DeploymentFailure(.command, "n\(index) is down")
        }
        return report
    }

    private func submit(
        _ duty: Appointment.Duty, _ subject: Bytes32, generation: UInt32,
        facts: GenesisFacts? = nil, on index: Int
    ) throws(DeploymentFailure) {
        let appointment = Appointment(
            duty, subject, generation: generation, facts: facts?.encoded ?? [], meshID: token.meshID
        ) { adminKey.sign($0).bytes }
        try require(on: index) { try $0.cluster.execute(.reset(appointment.encoded), &$0.context) }
    }

    /// `cluster restore BACKUP` and `cluster reset --founder`.
    func appointFounder(_ index: Int, _ duty: Appointment.Duty) throws(DeploymentFailure) {
        let report = try duties(on: index)
        if let problem = report.founderProblem { throw DeploymentFailure(.command, problem) }
        // The backup, or else the clock, supplies what a new machine does not know.
        let generation = max(report.generation, highestGeneration) + 1
        simulation.datastores.appointedGenerations.append(generation)
        try submit(
            duty, id(of: index).bytes, generation: generation,
            facts: duty == .rebuild ? backupFacts : report.facts, on: index)
    }

    /// New machines that meet no survivor bootstrap an empty cluster. No finding can report that.
    func replaceEmptyCluster() throws(DeploymentFailure) {
        let datastores = simulation.datastores
        guard let server = servers.first, let current = datastores.released.last,
            datastores.forgotten.contains(where: { $0.generation >= current.generation })
        else { return }
        guard backupFacts != nil else { return fencingNumber = 0 }
        try appointFounder(server, .rebuild)
        try run(seconds: 2)
        try converge()
    }

    private var highestGeneration: UInt32 {
        max(
            UInt32(fencingNumber >> 31) + 1,
            simulation.datastores.clusters.keys.map(\.generation).max() ?? 0)
    }

    /// `cluster appoint`.
    func appointVoters(on index: Int) throws(DeploymentFailure) {
        let report = try duties(on: index)
        try endorse(report, on: index)
        guard !report.hasLeaseQuorum, let server = report.onlineServers.first else { return }
        try submit(.leaseVoter, server.bytes, generation: report.generation + 1, on: index)
    }

    /// What `revoke`, `withdraw` and `forget` do before they remove the last voter.
    func handOverVote(of node: NodeID, on index: Int) throws(DeploymentFailure) {
        guard let report = try? duties(on: index), report.voters.allSatisfy({ $0 == node }) else {
            return
        }
        try endorse(report, on: index)
    }

    /// `cluster leave` returns once the machine is no lease voter, or warns after a minute.
    func waitForLeaseHandover(of index: Int) throws(DeploymentFailure) {
        for _ in 0..<30
        where model.retired.contains(index)
            && simulation.status(of: index)?.leaseVoters.contains(id(of: index)) == true
        {
            try run(seconds: 2)
        }
    }

    private func endorse(_ report: DutyReport, on index: Int) throws(DeploymentFailure) {
        guard let hash = report.unendorsedHash,
            let generation = simulation.status(of: index)?.founding.generation
        else { return }
        try submit(.endorsement, hash, generation: generation, on: index)
    }

    /// Every invitation with a use left has a running sponsor, or the advice gives it one.
    func checkInvitations() throws(DeploymentFailure) {
        var forgotten: Set<NodeID> = []
        while let problem = sponsorProblem {
            try wait(seconds: Self.leaseSeconds) { sponsorToForget == nil ? problem : nil }
            guard let sponsor = sponsorToForget, let node = sponsor.id,
                forgotten.insert(node).inserted
            else { throw problem }
            remedies.append(.run(.forget(sponsor), on: .admin))
            try forget(node)
            try converge()
        }
    }

    private var sponsorProblem: DeploymentFailure? {
        guard let log = simulation.node(of: adminMachine)?.adminLog.state else { return nil }
        return log.usableInvitations(at: simulation.clock(of: adminMachine).wall)
            .first { log.availableSponsors(of: $0).allSatisfy { index(of: $0) == nil } }
            .map {
                DeploymentFailure(.remedy, "invitation \($0.terms.issuer.short) has no sponsor")
            }
    }

    private var sponsorToForget: Remedy.Machine? {
        let steps = diagnostics(on: adminMachine).filter { $0.has(.sponsorsOffline) }.flatMap {
            editRemedy($0.remedy).steps
        }
        for case .run(.forget(let machine), _) in steps.map(\.action)
        where index(of: machine.id) == nil { return machine }
        return nil
    }

    var leaseProblem: DeploymentFailure? {
        // A server may not have received the latest change yet.
        let isLost = servers.compactMap { simulation.status(of: $0)?.leaseVoters }.contains {
            voters in
            !voters.isEmpty && voters.count(where: { index(of: $0) != nil }) * 2 <= voters.count
        }
        return isLost ? DeploymentFailure(.leases, "most lease voters are gone") : nil
    }

    /// The other voters grant the lease if they are a majority. A grant that rests on an unwritten vote
    /// shows as a repeated fencing number at the end of the run.
    func requestLease(withFailingDiskOn selection: Int) throws(DeploymentFailure) {
        guard !servers.isEmpty else { return }
        try checkLease()
        let machine = simulation.machines[server(selectedBy: selection)]
        machine.disk.isFailing = true
        do throws(DeploymentFailure) {
            try checkLease()
        } catch {
            let voters = simulation.status(of: machine.index)?.leaseVoters ?? []
            let others = voters.compactMap(index).count { $0 != machine.index }
            guard error.invariant == .leases, others * 2 <= voters.count else { throw error }
        }
        try rotateSecret(withFailingDiskOn: machine.index)
        simulation.repairDisk(of: machine)
    }

    /// A machine of the cluster gets a lease, with a higher number than any before. The operator also
    /// takes a backup.
    func checkLease() throws(DeploymentFailure) {
        guard let index = model.clusterMachines.last?.index else { return }
        if !deployment.options.contains(.noBackup) {
            backupFacts = try duties(on: index).facts
            simulation.datastores.backupCA = simulation.datastores.released.last?.caHash
        }
        let session = simulation.random.next()
        func request(isOver: Bool) -> LeaseStatus? {
            let machine = simulation.machines[index]
            let hadStopped = machine.hasStoppedVoting
            let status = simulation.perform(on: index) {
                $0.cluster.lease("check", session: session, isOver: isOver, &$0.context)
            }
            return hadStopped == machine.hasStoppedVoting ? status : nil
        }
        var status: LeaseStatus?
        try wait(seconds: Self.leaseSeconds) {
            status = request(isOver: false)
            return status?.phase == .held
                ? nil
                : DeploymentFailure(
                    .leases, "n\(index) gets no lease: \(status?.cause ?? .noCluster)")
        }
        _ = request(isOver: true)
        guard let number = status?.number, number > fencingNumber else {
            throw DeploymentFailure(.safety, "a fencing number is not above \(fencingNumber)")
        }
        fencingNumber = number
    }
}
