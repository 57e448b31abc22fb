import AdminLog
import ClusterModel
import Cryptography
import Leases
import MeshBase
import MeshNode

/// The invariants about leases and invitations.
extension AdminCommands {
    /// Longer than a restarted or an appointed voter waits, by a clock that may be slow.
    private static let leaseSeconds: Int = 90

    /// `cluster leave` returns once the machine is no lease voter, or warns after a minute.
    func waitForLeaseHandover(of index: Int) throws(DeploymentFailure) {
        for _ in 0..<30
        where model.retired.contains(index)
            && simulation.status(of: index)?.leaseVoters.contains(id(of: index)) == true
        {
            try run.advance(seconds: 2)
        }
    }

    /// Every invitation with a use left has a running sponsor, or the advice gives it one.
    func checkInvitations() throws(DeploymentFailure) {
        var forgotten: Set<NodeID> = []
        while let problem = sponsorProblem {
            try run.wait(seconds: Self.leaseSeconds) { sponsorToForget == nil ? problem : nil }
            guard let sponsor = sponsorToForget, let node = sponsor.id,
                forgotten.insert(node).inserted
            else { throw problem }
            run.remedies.append(.run(.forget(sponsor), on: .admin))
            try forget(node)
            try run.technician.converge()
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
        let steps = run.technician.diagnostics(on: adminMachine).filter { $0.has(.sponsorsOffline) }
            .flatMap {
                run.editRemedy($0.remedy).steps
            }
        for case .run(.forget(let machine, _), _) in steps.map(\.action)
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
        let machine = simulation.machines[try server(selectedBy: selection)]
        machine.disk.isFailing = true
        do throws(DeploymentFailure) {
            try checkLease()
        } catch {
            let voters = simulation.status(of: machine.index)?.leaseVoters ?? []
            let others = voters.compactMap(index).count { $0 != machine.index }
            guard error.invariant == .leases, others * 2 <= voters.count else { throw error }
        }
        try run.rotateSecret(withFailingDiskOn: machine.index)
        simulation.repairDisk(of: machine)
    }

    /// A machine of the cluster gets a lease, with a higher number than any before. The operator also
    /// takes a backup.
    func checkLease() throws(DeploymentFailure) {
        guard let index = model.clusterMachines.last?.index else { return }
        takeBackup()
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
        try run.wait(seconds: Self.leaseSeconds) {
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
