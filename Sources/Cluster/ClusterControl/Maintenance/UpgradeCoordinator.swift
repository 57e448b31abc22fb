import ClusterModel
import MeshBase

/// A state machine without I/O for the machine on which `cluster upgrade` runs. It validates the
/// command, acquires a lease, and publishes the requests of an ``UpgradeRun``.
///
///     idle -> submitted -> checking -> comparing -> proving -> saving -> acquiring -> running
package struct UpgradeCoordinator: Sendable {
    /// The state of the lease for ``leaseSession``.
    package enum Lease: Hashable, Sendable {
        case held
        case missing(reason: String)
    }

    /// A validated command on its way to the lease.
    private struct Plan: Hashable, Sendable {
        var request: ClusterUpgradeRequest
        var allowsAnyVersion: Bool
        /// `false` if the command continues an upgrade that has already passed this server.
        var needsSnapshot: Bool = true
        var machines: [UpgradeRun.Machine] = []
        /// The progress message about the snapshot.
        var note: String?
    }

    private enum Stage: Hashable, Sendable {
        case idle
        case submitted(UpgradeCommand, number: UInt64)
        case checking(UpgradeCommand, number: UInt64)
        case comparing(Plan, K3sVersion)
        case proving(Plan)
        case saving(Plan)
        case acquiring(Plan, until: BootInstant)
        case running(ClusterUpgradeRequest)
    }

    /// The lease that allows only one upgrade in the mesh at a time.
    package static let leaseName: String = "k3s-upgrade"
    /// Shortly after bootstrap, only one machine votes on leases.
    private static let leaseLimit: Duration = .seconds(60)
    private static let notServer = MaintenanceRejection(
        .refused, "this machine is not a server of the cluster", fix: "run the command on a server")
    private static let otherFile: String = "nothing was changed; specify another file"

    private var stage: Stage = .idle
    private var run: UpgradeRun?
    /// When to call ``advance(_:lease:into:)`` next.
    package private(set) var deadline: BootInstant? = .zero

    package init() {}

    /// The session for which the caller must request the lease, and release it afterward.
    package var leaseSession: UInt64? {
        switch stage {
        case .acquiring(let plan, _): plan.request.number
        case .running(let request): request.number
        case .idle, .submitted, .checking, .comparing, .proving, .saving: nil
        }
    }

    package var progress: MaintenanceProgress? {
        guard let run else { return nil }
        let state: MaintenanceProgress.State =
            switch run.stage {
            case .checking, .waiting, .replacing: .running
            case .done: .done
            case .failed(let reason): .failed(reason)
            }
        return MaintenanceProgress(state: state, steps: run.lines, waitingFor: run.waitingFor)
    }

    /// Accepts the operator's command for validation, which ends with a `reply` action.
    package mutating func submit(
        _ command: UpgradeCommand, random: inout SeededGenerator
    ) throws(MaintenanceRejection) {
        guard stage == .idle else {
            throw MaintenanceRejection(
                .refused, "an upgrade is already in progress on this machine",
                fix: "wait for it to finish")
        }
        guard command.file.utf8.count <= ClusterUpgradeRequest.pathLimit else {
            throw MaintenanceRejection(
                .invalid, "the file's path is too long", fix: "move the file to a shorter path")
        }
        stage = .submitted(command, number: max(1, random.next()))
        deadline = .zero
    }

    /// - Parameter lease: `nil` without a ``leaseSession``.
    package mutating func advance(
        _ view: MaintenanceView, lease: Lease?, into actions: inout [MaintenanceAction]
    ) {
        defer { deadline = leaseSession == nil ? nil : view.now + MaintenanceView.checkInterval }
        if run == nil { closeInterruptedUpgrade(view, into: &actions) }
        switch stage {
        case .idle, .checking, .comparing, .proving, .saving: break
        case .submitted(let command, let number):
            guard view.cluster.role == .server else {
                return reject(Self.notServer, into: &actions)
            }
            stage = .checking(command, number: number)
            actions.append(.run(.checkBinary(path: command.file, hash: nil)))
        case .acquiring(let plan, _) where lease == .held:
            let request = plan.request
            stage = .running(request)
            run = UpgradeRun(
                number: request.number, machines: plan.machines, own: view.node, at: view.now)
            if let note = plan.note { run?.say(note) }
            actions += [
                .publish(key: ClusterUpgradeRequest.key, value: request.encoded), .reply(nil),
            ]
        case .acquiring(_, let limit):
            guard limit <= view.now, case .missing(let reason) = lease else { return }
            let rejection = MaintenanceRejection(
                .unavailable, "cannot acquire the upgrade lease: \(reason)",
                fix: "run `edgevpn-swift cluster explain` to see which nodes vote on leases")
            reject(rejection, into: &actions)
        case .running(var request):
            let responses = view.decoded(
                ClusterUpgradeResponse.key, ClusterUpgradeResponse.init(decoding:))
            var inputs = UpgradeRun.View(
                answers: responses, obstacle: view.roster.obstacle(to: .restart(.server)),
                holdsLease: lease == .held)
            let plan = ChangePlan(view.roster)
            if let entry = plan.entries.first(where: { $0.node == request.target }),
                view.isReachable(entry.node)
            {
                let isPending =
                    entry.turn.change != .upgrade
                    || [.queued, .draining].contains(entry.turn.phase)
                inputs.turns[entry.node] = (plan.reason(for: entry), isPending)
            }
            guard let next = run?.advance(inputs, at: view.now) else { return }
            request.phase = next.phase
            request.target = next.target ?? NodeID(.zero)
            actions.append(.publish(key: ClusterUpgradeRequest.key, value: request.encoded))
            stage = next.phase == .over ? .idle : .running(request)
        }
    }

    /// Handles the result of the outstanding task.
    package mutating func finishTask(
        _ result: MaintenanceResult, _ view: MaintenanceView,
        into actions: inout [MaintenanceAction]
    ) {
        do throws(MaintenanceRejection) {
            try proceed(with: result, view, into: &actions)
        } catch {
            reject(error, into: &actions)
        }
    }

    private mutating func proceed(
        with result: MaintenanceResult, _ view: MaintenanceView,
        into actions: inout [MaintenanceAction]
    ) throws(MaintenanceRejection) {
        switch (stage, result) {
        case (.checking(let command, let number), .binary(let version, let hash)):
            let request = ClusterUpgradeRequest(
                number: number, phase: .check, hash: hash, path: command.file)
            let plan = Plan(request: request, allowsAnyVersion: command.allowsAnyVersion)
            stage = .comparing(plan, version)
            actions.append(.run(.readInstalledVersion))
        case (.comparing(var plan, let version), .version(let installed)):
            try checkChange(from: installed, to: version, view, isForced: plan.allowsAnyVersion)
            plan.needsSnapshot = installed != version
            stage = .proving(plan)
            actions.append(.run(.proveUpgrade(plan.request, owner: view.node)))
        case (.proving(var plan), .proof(let proof)):
            plan.request.proof = proof
            plan.machines = try machines(view)
            guard plan.needsSnapshot else { return acquireLease(for: plan, at: view.now) }
            stage = .saving(plan)
            actions.append(.run(.saveUpgradeSnapshot))
        case (.proving, _): throw Self.notServer
        case (.saving(var plan), .snapshot(let path)):
            plan.note = "saved a snapshot for a rollback: \(path)"
            acquireLease(for: plan, at: view.now)
        case (.saving(var plan), .failed(let reason)):
            guard plan.allowsAnyVersion else {
                throw MaintenanceRejection(
                    .refused, "cannot take a snapshot for a rollback: \(reason)",
                    fix: "fix that error, or pass --any-version to upgrade without a snapshot")
            }
            plan.note = "continuing without a snapshot: \(reason)"
            acquireLease(for: plan, at: view.now)
        case (.checking, .failed(let reason)), (.comparing, .failed(let reason)):
            throw MaintenanceRejection(.refused, reason, fix: Self.otherFile)
        default: break
        }
    }

    private mutating func acquireLease(for plan: Plan, at now: BootInstant) {
        stage = .acquiring(plan, until: now + Self.leaseLimit)
        deadline = now
    }

    /// - Parameter isForced: overrides what is unsupported, but not what leaves a server down.
    private func checkChange(
        from installed: K3sVersion, to next: K3sVersion, _ view: MaintenanceView, isForced: Bool
    ) throws(MaintenanceRejection) {
        guard !installed.needsSnapshot(toReturnTo: next) else {
            throw MaintenanceRejection(
                .refused,
                "\(next.text) is older than \(installed.text), and its etcd cannot open the current data",
                fix:
                    "nothing was changed; to roll back, run `edgevpn-swift cluster pause` and install "
                    + "\(next.text) on every machine, run `edgevpn-swift cluster restore FILE` with "
                    + "the before-upgrade file that `edgevpn-swift cluster snapshot list` shows, and "
                    + "run `edgevpn-swift cluster resume` on the agents")
        }
        guard !installed.skipsEtcdVersion(to: next) else {
            throw MaintenanceRejection(
                .refused,
                "\(next.text) skips a version of etcd; upgrade from \(installed.text) one minor "
                    + "version at a time", fix: Self.otherFile)
        }
        let reports = view.decoded(MaintenanceReport.key, MaintenanceReport.init(decoding:))
        let others = view.cluster.members.compactMap(\.node).filter { $0 != view.node }
            .compactMap { reports[$0].flatMap { K3sVersion($0.version) } }
        let objection =
            installed.objection(to: next)
            ?? others.compactMap { K3sPrecondition.objection(to: next, whileServerRuns: $0) }.first
        if let objection, !isForced {
            throw MaintenanceRejection(
                .refused, objection + " (pass --any-version to override)", fix: Self.otherFile)
        }
    }

    private mutating func reject(
        _ reason: MaintenanceRejection, into actions: inout [MaintenanceAction]
    ) {
        stage = .idle
        actions.append(.reply(reason))
    }

    /// Returns all machines of the datastore. Throws unless all are ready.
    private func machines(_ view: MaintenanceView) throws(MaintenanceRejection)
        -> [UpgradeRun.Machine]
    {
        let roster = view.roster
        if let obstacle = roster.obstacle(to: .upgrade) { throw MaintenanceRejection(obstacle) }
        let servers = roster.serverNodes
        guard servers.contains(view.node) else { throw Self.notServer }
        return (servers + roster.agents.map(\.node).filter { !servers.contains($0) }).map {
            UpgradeRun.Machine(node: $0, name: roster.hostname($0), isServer: servers.contains($0))
        }
    }

    /// Closes an upgrade that a previous run of this node left open. Otherwise, machines would
    /// execute it again after a later upgrade.
    private func closeInterruptedUpgrade(
        _ view: MaintenanceView, into actions: inout [MaintenanceAction]
    ) {
        guard let bytes = view.entries[ClusterUpgradeRequest.key]?[view.node],
            var request = try? ClusterUpgradeRequest(decoding: bytes), request.phase != .over
        else { return }
        request.phase = .over
        actions += [
            .warning("an upgrade was interrupted; run `edgevpn-swift cluster upgrade` again"),
            .publish(key: ClusterUpgradeRequest.key, value: request.encoded),
        ]
    }
}
