import ClusterControl
import ClusterModel
import MeshBase
import MeshNode

/// What became of the last restore or upgrade that was submitted on a machine.
package enum MaintenanceOutcome: Hashable, Sendable {
    /// The command is being validated or executed.
    case running
    /// Nothing was changed.
    case rejected(String)
    case failed(String)
    case done
    /// The node was down, or has stopped since. It may still complete a restore.
    case interrupted
}

/// The last maintenance command on a machine.
struct SubmittedMaintenance {
    var command: MaintenanceCommand
    var id: UInt64
    var life: Int
    var isAccepted: Bool = false
    var rejection: String?
}

/// Runs `cluster restore` and `cluster upgrade`. The fake datastore supports both.
extension DatastoreSimulator {
    /// Runs `cluster restore` on a machine, with `--without` for each of the `excluded` machines.
    package func restore(on index: Int, without excluded: [Int] = []) {
        restore(on: index, excluding: excluded.map { machines[$0].settings.hostname })
    }

    func restore(on index: Int, excluding names: [String]) {
        submit(
            .restore(RestoreCommand(snapshot: nil, without: names, allowsForeign: false)), on: index
        )
    }

    /// Runs `cluster upgrade` on a machine. All machines begin with `v1.30.0+k3s1`.
    package func upgrade(on index: Int, to version: String = "v1.31.0+k3s1", isBroken: Bool = false)
    {
        simulation.datastores.brokenVersion = isBroken ? version : nil
        submit(.upgrade(UpgradeCommand(file: "/" + version, allowsAnyVersion: false)), on: index)
    }

    /// `nil` if neither command was run on the machine.
    package func maintenanceOutcome(on index: Int) -> MaintenanceOutcome? {
        let machine = machines[index]
        guard let submitted = machine.maintenance else { return nil }
        if let rejection = submitted.rejection { return .rejected(rejection) }
        guard machine.life == submitted.life, let node = machine.node else { return .interrupted }
        guard submitted.isAccepted else { return .running }
        let progress =
            if case .restore = submitted.command { node.cluster.maintenance.restore?.progress } else
            {
                node.cluster.maintenance.upgrade?.progress
            }
        return switch progress?.state {
        case .done: .done
        case .failed(let reason): .failed(reason)
        case .running, nil: .running
        }
    }

    /// The version in the machine's Kubernetes Node.
    package func kubeletVersion(of index: Int) -> String {
        simulation.datastores[machines[index].disk.identity.node].kubeletVersion(at: now)
    }

    private func submit(_ command: MaintenanceCommand, on index: Int) {
        let machine = machines[index]
        let id = (machine.maintenance?.id ?? 0) &+ 1
        machine.maintenance = SubmittedMaintenance(command: command, id: id, life: machine.life)
        simulation.tell("\(machine.name) runs \(command)")
        simulation.perform(on: index) { $0.submit(command, id: id) }
    }

    func execute(_ output: MaintenanceOutput, of machine: SimulatedMachine) {
        switch output {
        case .reply(let id, let rejection):
            guard machine.maintenance?.id == id else { return }
            machine.maintenance?.isAccepted = rejection == nil
            machine.maintenance?.rejection = rejection?.text
        case .run(let task, let part):
            let duration: Duration =
                switch task {
                case .reset, .install: simulation.random.duration(in: .seconds(1)...(.seconds(4)))
                default: .milliseconds(20)
                }
            simulation.after(duration, on: machine) {
                $0.hosts.finish(task, for: part, on: machine)
            }
        }
    }

    func finish(_ task: MaintenanceTask, for part: MaintenancePart, on machine: SimulatedMachine) {
        guard let node = machine.id else { return }
        let result = result(of: task, on: machine, node)
        maintenanceObserver?(machine.index, task)
        guard machine.isUp else { return }
        // The task took effect, but the machine crashes before the node receives the result.
        guard machine.actionsUntilCrash == nil else { return simulation.crashNow(machine) }
        simulation.perform(on: machine.index) { $0.finishMaintenanceTask(of: part, with: result) }
    }

    private func result(of task: MaintenanceTask, on machine: SimulatedMachine, _ node: NodeID)
        -> MaintenanceResult
    {
        var cluster: ClusterIdentity?
        if case .server(let own) = machine.disk.datastore { cluster = own }
        let secret = cluster?.caHash.bytes ?? []
        switch task {
        case .inspect(let requests):
            var found = RestoreInspection()
            found.cluster = cluster
            found.servers = simulation.datastores[node].servers
            found.checkpoint = simulation.datastores[node].checkpoint
            found.history = simulation.datastores.histories.copies[node]?.stored
            for (owner, request) in requests {
                let proof = ClusterRestoreRequest.proof(
                    cluster: request.cluster, number: request.number, restorer: owner,
                    secret: secret)
                if proof == request.proof { found.authentic.insert(owner) }
            }
            return .inspected(found)
        case .checkSnapshot:
            if cluster == nil { return .failed("this machine is not a server of the cluster") }
        case .checkStopped(let address):
            // The check connects through the mesh, so it cannot reach a revoked machine.
            let servers = simulation.included.filter {
                if case .server = $0.disk.datastore { true } else { false }
            }
            if simulation.datastores.cutOff != node,
                servers.contains(where: { $0.host.isRunning && $0.node?.ipv4 == address })
            {
                return .failed("the datastore runs")
            }
        case .proveRestore(let cluster, let number, let restorer):
            return .proof(
                ClusterRestoreRequest.proof(
                    cluster: cluster, number: number, restorer: restorer, secret: secret))
        case .save(let checkpoint): simulation.datastores[node].checkpoint = checkpoint
        case .hold(let reason):
            simulation.datastores[node].pause = .held
            stopDatastore(of: machine, reason: reason)
        case .discard(let reason):
            simulation.datastores[node].pause = .outdated
            stopDatastore(of: machine, reason: reason)
        case .resume:
            if simulation.datastores[node].pause != .damaged {
                simulation.datastores[node].pause = nil
            }
        case .readLog:
            return .log(
                simulation.datastores.histories.copies[node].map {
                    LogPosition(committed: $0.length, last: $0.length)
                })
        case .reset:
            checkServersStopped(for: machine, node)
            simulation.datastores[node].isReset = !simulation.chance(simulation.faults.hostFailure)
            if !simulation.datastores[node].isReset { return .failed("simulated failure") }
        case .commit: if let cluster { simulation.datastores.commitReset(of: cluster, on: node) }
        case .checkReady: if !machine.host.isRunning { return .failed("the datastore is stopped") }
        case .checkBinary(let path, _):
            return K3sVersion(String(path.dropFirst())).map { .binary($0, hash: .zero) }
                ?? .failed("\(path) is not a K3s binary")
        case .saveUpgradeSnapshot: return .snapshot(path: "/before-upgrade.db")
        case .install(let path, _):
            if simulation.chance(simulation.faults.hostFailure) {
                return .failed("simulated failure")
            }
            simulation.datastores[node].install(String(path.dropFirst()), at: now)
            fallthrough
        case .readInstalledVersion:
            return K3sVersion(simulation.datastores[node].version).map { .version($0) }
                ?? .failed("no version")
        case .revert(let version): simulation.datastores[node].install(version.text, at: now)
        case .proveUpgrade(let request, let owner):
            return cluster == nil
                ? .servers(simulation.datastores[node].servers)
                : .proof(request.proof(of: owner, secret: secret))
        case .restart(let reason): stopDatastore(of: machine, reason: reason)
        case .readKubelet:
            return .kubelet(
                KubeletStatus(
                    version: simulation.datastores[node].kubeletVersion(at: now), isReady: true))
        case .readReport:
            // The fake datastore has no certificates, so a published expiry never changes.
            let published = machine.node?.ledgerEntries(bucket: "cluster")
                .first { $0.owner == node && $0.key == MaintenanceReport.key }
            var report =
                published.flatMap { try? MaintenanceReport(decoding: $0.value) }
                ?? MaintenanceReport()
            report.version = simulation.datastores[node].version
            return .report(report)
        }
        return .done
    }

    func stopDatastore(of machine: SimulatedMachine, reason: String) {
        order(.stop(reason: reason), on: machine)
        machine.host.isRunning = false
        simulation.step(machine, .host(.exited(reason: FailureCause(reason))))
    }

    /// No server that the restore waited for may accept writes during the reset. The command has
    /// thereby named their data.
    private func checkServersStopped(for restorer: SimulatedMachine, _ node: NodeID) {
        let entry = restorer.node?.ledgerEntries(bucket: "cluster")
            .first { $0.owner == node && $0.key == RestoreKey.order }
        let members =
            entry.flatMap { try? ClusterRestoreRequest(decoding: $0.value) }?.members ?? []
        let excluded = simulation.datastores[node].checkpoint?.excluded ?? []
        for server in members
        where !excluded.contains("\(server)")
            && simulation.datastores.histories.copies[server] != nil
        {
            simulation.datastores.histories.name(copyOn: server)
        }
        // A listed server may have returned from a disk image as an agent.
        for machine in machines where machine.host.isRunning {
            guard case .server = machine.disk.datastore, let id = machine.id,
                id == node || members.contains(id) && !excluded.contains("\(id)")
            else { continue }
            simulation.report(
                "\(restorer.name) resets the datastore while it runs on \(machine.name)")
        }
    }
}
