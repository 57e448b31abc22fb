import Bootstrap
import ClusterControl
import ClusterModel
import Ledger
import Membership
import MeshBase

/// An operator's command that involves all servers.
package enum MaintenanceCommand: Hashable, Sendable {
    case restore(RestoreCommand)
    case upgrade(UpgradeCommand)
}

/// One of the state machines for restores and upgrades. Each has at most one outstanding task.
package enum MaintenancePart: Hashable, Sendable {
    case restore, upgrade, upgradeParticipant, renewal
}

/// What a restore or an upgrade needs from the interpreter.
package enum MaintenanceOutput: Sendable {
    /// Run the task, and pass its result to ``Node/finishMaintenanceTask(of:with:at:into:)``.
    case run(MaintenanceTask, for: MaintenancePart)
    /// The command with this ID was rejected or, for `nil`, has started.
    case reply(id: UInt64, MaintenanceRejection?)
}

/// The state machines for restores and upgrades; `nil` where the datastore has no such operation.
package struct Maintenance: Sendable {
    package internal(set) var restore: RestoreCoordinator?
    package internal(set) var upgrade: UpgradeCoordinator?
    var participant: UpgradeParticipant?
    var renewal: CertificateRenewal?
    /// The IDs of the commands that are being validated.
    var commands: [MaintenancePart: UInt64] = [:]

    var deadline: BootInstant? {
        earlier(
            earlier(restore?.deadline, renewal?.deadline),
            earlier(upgrade?.deadline, participant?.deadline))
    }

    /// What these state machines want from the planner.
    var changes: [PlannedChange] { [participant?.change, renewal?.change].compactMap(\.self) }

    mutating func entryChanged(key: String) {
        restore?.entryChanged(key: key)
        participant?.entryChanged(key: key)
    }

    mutating func submit(_ command: MaintenanceCommand, id: UInt64, _ context: inout StepContext) {
        do throws(MaintenanceRejection) {
            switch command {
            case .restore(let command):
                guard try restore?.submit(command, random: context.random.next()) != nil else {
                    throw .notRestorable
                }
                commands[.restore] = id
            case .upgrade(let command):
                guard try upgrade?.submit(command, random: &context.random) != nil else {
                    throw .notK3s
                }
                commands[.upgrade] = id
            }
        } catch {
            context.act(.maintenance(.reply(id: id, error)))
        }
    }
}

/// Connects restores and upgrades to the ledger, the leases and the interpreter.
extension Cluster {
    /// A possible clone must not act on the original's restore or upgrade.
    var maintenanceDeadline: BootInstant? { hold == nil ? maintenance.deadline : nil }

    mutating func finishMaintenanceTask(
        of part: MaintenancePart, with result: MaintenanceResult, _ machines: MachineDirectory,
        _ records: Records, _ context: inout StepContext
    ) {
        stepMaintenance(part, machines, records, &context) { state, view, results in
            switch part {
            case .restore:
                state.restore?.finishTask(result, into: &results)
                state.restore?.advance(view, into: &results)
            case .upgrade: state.upgrade?.finishTask(result, view, into: &results)
            case .upgradeParticipant: state.participant?.finishTask(result, view, into: &results)
            case .renewal: state.renewal?.finishTask(result)
            }
        }
    }

    mutating func runMaintenanceTimers(
        _ machines: MachineDirectory, _ records: Records, _ context: inout StepContext
    ) {
        if context.isDue(maintenance.restore?.deadline) {
            stepMaintenance(.restore, machines, records, &context) {
                $0.restore?.advance($1, into: &$2)
            }
        }
        if context.isDue(maintenance.upgrade?.deadline) {
            advanceUpgrade(machines, records, &context)
        }
        if context.isDue(maintenance.participant?.deadline) {
            stepMaintenance(.upgradeParticipant, machines, records, &context) {
                $0.participant?.advance($1, into: &$2)
            }
        }
        if context.isDue(maintenance.renewal?.deadline) {
            let now = context.now
            stepMaintenance(.renewal, machines, records, &context) {
                let conditions = CertificateRenewal.Conditions(
                    $1, wallTime: UInt64(clamping: now.wall.seconds))
                $0.renewal?.advance(conditions, at: now.boot, into: &$2)
            }
        }
    }

    private mutating func advanceUpgrade(
        _ machines: MachineDirectory, _ records: Records, _ context: inout StepContext
    ) {
        let session = maintenance.upgrade?.leaseSession
        let status = session.map { requestUpgradeLease($0, machines, &context) }
        stepMaintenance(.upgrade, machines, records, &context) {
            $0.upgrade?.advance($1, lease: status, into: &$2)
        }
        if let session, maintenance.upgrade?.leaseSession == nil {
            _ = lease(UpgradeCoordinator.leaseName, session: session, isOver: true, &context)
        }
    }

    private mutating func requestUpgradeLease(
        _ session: UInt64, _ machines: MachineDirectory, _ context: inout StepContext
    ) -> UpgradeCoordinator.Lease {
        let status = lease(UpgradeCoordinator.leaseName, session: session, isOver: false, &context)
        if status.phase == .held { return .held }
        guard status.phase == .waiting, let holder = status.holder else {
            return .missing(reason: machines.text(of: status, at: context.now.boot))
        }
        return .missing(
            reason: "\(machines.hostnames[holder] ?? holder.short) is upgrading K3s")
    }

    private mutating func stepMaintenance(
        _ part: MaintenancePart,
        _ machines: MachineDirectory, _ records: Records, _ context: inout StepContext,
        _ body: (inout Maintenance, MaintenanceView, inout [MaintenanceAction]) -> Void
    ) {
        let view = maintenanceView(machines, records, at: context.now)
        var results: [MaintenanceAction] = []
        let watch = maintenance.restore?.watch
        let changes = maintenance.changes
        body(&maintenance, view, &results)
        for change in PlannedChange.allCases
        where changes.contains(change) != maintenance.changes.contains(change) {
            stepCoordinator(.request(change, isWanted: !changes.contains(change)), &context)
        }
        let next = maintenance.restore?.watch
        if watch?.history != next?.history || watch?.isKept != next?.isKept {
            context.revisions.datastore &+= 1
        }
        for result in results {
            switch result {
            case .run(let task): context.act(.maintenance(.run(task, for: part)))
            case .publish(let key, let value):
                guard view.entries[key]?[node] != value else { continue }
                context.publishFact(key, value)
            case .reply(let rejection):
                guard let command = maintenance.commands.removeValue(forKey: part) else {
                    continue
                }
                context.act(.maintenance(.reply(id: command, rejection)))
            case .notice(let text): context.log(.notice, text)
            case .warning(let text): context.log(.warning, text)
            case .error(let text): context.log(.error, text)
            }
        }
    }

    private func maintenanceView(
        _ machines: MachineDirectory, _ records: Records, at now: Now
    ) -> MaintenanceView {
        var view = MaintenanceView(node: node, cluster: coordinator.view, at: now.boot)
        view.roster = coordinator.roster(at: now.boot)
        view.granted = coordinator.turn.flatMap { $0.phase == .changing ? $0.change : nil }
        let others = HistorySurvey(self, members: machines.members, records, at: now.wall)
            .facts(of: bootstrap).filter { $0.key != node }.mapValues(\.history)
        view.histories = others.mapValues(\.mark)
        view.hasOtherBranch =
            histories.facts[node].map { others.values.contains(where: $0.isOtherBranch) } ?? false
        if let choice = bootstrapping.supersession, choice.successor == bootstrapping.bootstrapID {
            view.isDiscarded = { [bootstrap, node, facts = histories.facts] history in
                if choice.discards(history, of: bootstrap, on: node) { return true }
                // Without starts, the data is known only by the restore that began it.
                let restorer = history.mark.restorer
                guard history.starts.isEmpty, let restored = facts[restorer]?.history,
                    restored.mark == history.mark
                else { return false }
                return choice.discards(restored, of: bootstrap, on: restorer)
            }
        }
        view.hostnames = machines.hostnames
        view.addresses = machines.members.compactMapValues(\.ipv4)
        view.addresses[node] = machines.ipv4
        for entry in records.entries(bucket: LedgerBucket.cluster) {
            view.entries[entry.key, default: [:]][entry.owner] = entry.value
        }
        return view
    }
}
