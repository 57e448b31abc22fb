import ClusterModel
import MeshBase
import NetAddress

/// Runs every check that is possible before anything stops, then starts the restore.
extension RestoreCoordinator {
    /// Accepts the operator's command for validation, which ends with a `reply` action.
    package mutating func submit(_ command: RestoreCommand, random: UInt64)
        throws(MaintenanceRejection)
    {
        guard self.command == nil else {
            throw MaintenanceRejection(
                .refused, "another restore request is being validated", fix: "wait for it to finish"
            )
        }
        guard run?.stage != .resetting, run?.stage != .starting else {
            throw MaintenanceRejection(
                .refused, "a restore is already in progress on this machine",
                fix: "run `edgevpn-swift cluster status` to see its progress")
        }
        self.command = command
        randomValue = random
    }

    mutating func reject(_ reason: MaintenanceRejection, into actions: inout [MaintenanceAction]) {
        command = nil
        steps = []
        actions.append(.reply(reason))
    }

    func validationSteps(of command: RestoreCommand) -> [Step] {
        [
            .run(
                .checkSnapshot(command.snapshot, allowsForeign: command.allowsForeign),
                .reject(.refused, fix: "nothing was stopped or changed")),
            .inspect, .validate(command),
        ]
    }

    /// Matches `--without` to the datastore's other servers.
    mutating func validate(
        _ command: RestoreCommand, _ view: MaintenanceView
    ) throws(MaintenanceRejection) {
        var members = view.cluster.members.map { (node: $0.node, name: $0.name, ipv4: $0.ipv4) }
        for address in local.servers where !members.contains(where: { $0.ipv4 == address }) {
            members.append(
                (view.addresses.filter { $1 == address }.keys.min(), "\(address)", address))
        }
        var unused = Set(command.without)
        var machines: [RestoreRun.Machine] = []
        let others = members.filter { $0.node != view.node && $0.ipv4 != view.addresses[view.node] }
        let requested = others.map { MemberName($0.name)?.hostname }
        let hostnames = others.map { $0.node.flatMap { view.hostnames[$0] } }
        for (index, member) in others.enumerated() {
            let (hostname, ownName) = (hostnames[index], requested[index])
            let isAlive = member.node.map(view.isReachable) ?? false
            // The mesh no longer has the hostname of a revoked or forgotten server, and adds a suffix
            // to that of a reinstalled one while it knows the previous installation.
            let isKnownByOwnName =
                hostname == nil
                || !isAlive && !hostnames.contains(ownName)
                    && requested.count { $0 == ownName } == 1
            let names = [
                member.name, hostname, isKnownByOwnName ? ownName : nil, member.node?.description,
            ]
            let matching = names.compactMap { $0 }
                .filter { command.without.contains($0) }
            unused.subtract(matching)
            machines.append(
                RestoreRun.Machine(
                    node: member.node, name: hostname ?? member.name,
                    isAlive: isAlive,
                    isExcluded: !matching.isEmpty))
            guard let name = matching.first, let address = member.ipv4 else { continue }
            let failure = Failure.reject(
                .refused, text: "the datastore still runs on \(name)",
                fix: "stop it there, or remove --without \(name)")
            steps.append(.run(.checkStopped(address), failure))
        }
        if let unknown = unused.min() {
            throw MaintenanceRejection(
                .notFound, "no other server is named \(unknown.prefix(80))",
                fix: "the other servers are: \(machines.map(\.name).joined(separator: ", "))")
        }
        // The checks take seconds, in which another restore may begin.
        steps += [.inspect, .prepare(machines, snapshot: command.snapshot ?? "")]
    }

    mutating func prepare(
        _ machines: [RestoreRun.Machine], _ snapshot: String, _ view: MaintenanceView
    ) throws(MaintenanceRejection) {
        try checkOtherServers(machines)
        let stopping = machines.filter { !$0.isExcluded }.compactMap(\.node)
        if let obstacle = view.roster.obstacle(to: .restore(stopping: stopping)) {
            throw MaintenanceRejection(obstacle)
        }
        let last = local.lastNumber(among: requests)
        // Real restores never reach the maximum, but a bad entry must not crash the node.
        guard let number = RestoreMark.number(after: last, random: randomValue) else {
            throw MaintenanceRejection(
                .refused, "the restore counter is exhausted", fix: "bootstrap a new cluster")
        }
        let fix = "check the node's log"
        guard let cluster = local.cluster else {
            throw MaintenanceRejection(
                .unavailable, "this machine is not a server of the certified cluster", fix: fix)
        }
        guard command?.isDryRun != true else { return steps = [.accept] }
        let stage = local.checkpoint?.stage
        if stage != .stopping { heldFor = stage == .held ? local.checkpoint : nil }
        // An interrupted restore that already modified the data must be completed.
        let checkpoint = RestoreCheckpoint(
            number: number, restorer: view.node,
            stage: stage == .resetting ? .resetting : .stopping, snapshot: snapshot,
            excluded: machines.filter(\.isExcluded).compactMap { $0.node?.description })
        steps =
            startSteps(cluster, checkpoint, machines, onFailure: .reject(.unavailable, fix: fix))
            + [.accept]
    }

    private func checkOtherServers(_ machines: [RestoreRun.Machine]) throws(MaintenanceRejection) {
        let away = RestoreRun.unreachable(machines)
        guard away.isEmpty else {
            throw MaintenanceRejection(
                .refused,
                "\(away.joined(separator: ", ")) cannot be reached, and the datastore "
                    + "may still be running there",
                fix: "start the node there; or, if its datastore is stopped or the machine is "
                    + "lost, pass " + away.map { "--without \($0)" }.joined(separator: " "))
        }
        for other in machines where !other.isExcluded {
            guard let request = other.node.flatMap({ requests[$0] }), request.phase == .stop,
                request.cluster == local.cluster
            else { continue }
            throw MaintenanceRejection(
                .refused, "\(other.name) is already restoring the cluster",
                fix: "wait for it to finish, or stop that machine and pass --without \(other.name)")
        }
    }

    func startSteps(
        _ cluster: ClusterIdentity, _ checkpoint: RestoreCheckpoint,
        _ machines: [RestoreRun.Machine], onFailure failure: Failure
    ) -> [Step] {
        [
            .run(
                .proveRestore(cluster, number: checkpoint.number, restorer: checkpoint.restorer),
                failure),
            .run(.save(checkpoint), failure), .start(cluster, checkpoint, machines),
            .announce(.stop),
        ]
    }
}
