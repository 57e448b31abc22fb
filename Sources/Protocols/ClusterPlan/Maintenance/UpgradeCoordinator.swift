import MeshBase

/// A state machine without I/O for the machine on which `cluster upgrade` runs. It validates the
/// command, acquires a lease, and publishes the requests of an ``UpgradeRun``.
///
///     idle -> submitted -> checking -> comparing -> proving -> acquiring -> running
package struct UpgradeCoordinator: Sendable {
    /// The state of the lease for ``leaseSession``.
    package enum Lease: Hashable, Sendable {
        case held
        case missing(reason: String)
    }

    private enum Stage: Hashable, Sendable {
        case idle
        case submitted(UpgradeCommand, number: UInt64)
        case checking(UpgradeCommand, number: UInt64)
        case comparing(ClusterUpgradeRequest, K3sVersion, allowsAnyVersion: Bool)
        case proving(ClusterUpgradeRequest)
        case acquiring(ClusterUpgradeRequest, [UpgradeRun.Machine], until: BootInstant)
        case running(ClusterUpgradeRequest)
    }

    /// The lease that allows only one upgrade in the mesh at a time.
    package static let leaseName: String = "k3s-upgrade"
    /// Shortly after bootstrap, only one machine votes on leases.
    private static let leaseLimit: Duration = .seconds(60)
    private static let notServer = MaintenanceRejection(
        .refused, "this machine is not a server of the cluster", fix: "run the command on a server")

    private var stage: Stage = .idle
    private var run: UpgradeRun?
    /// When to call ``advance(_:lease:into:)`` next.
    package private(set) var deadline: BootInstant? = .zero

    package init() {}

    /// The session for which the caller must request the lease, and release it afterward.
    package var leaseSession: UInt64? {
        switch stage {
        case .acquiring(let request, _, _), .running(let request): request.number
        case .idle, .submitted, .checking, .comparing, .proving: nil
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
        return MaintenanceProgress(state: state, steps: run.lines)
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
        case .idle, .checking, .comparing, .proving: break
        case .submitted(let command, let number):
            guard view.cluster.role == .server else {
                return reject(Self.notServer, into: &actions)
            }
            stage = .checking(command, number: number)
            actions.append(.run(.checkBinary(path: command.file, hash: nil)))
        case .acquiring(let request, let machines, _) where lease == .held:
            stage = .running(request)
            run = UpgradeRun(
                number: request.number, machines: machines, own: view.node, at: view.now)
            actions += [
                .publish(key: ClusterUpgradeRequest.key, value: request.encoded), .reply(nil),
            ]
        case .acquiring(_, _, let limit):
            guard limit <= view.now, case .missing(let reason) = lease else { return }
            let rejection = MaintenanceRejection(
                .unavailable, "cannot acquire the upgrade lease: \(reason)",
                fix: "run `edgevpn-swift cluster explain` to see which nodes vote on leases")
            reject(rejection, into: &actions)
        case .running(var request):
            let responses = view.decoded(
                ClusterUpgradeResponse.key, ClusterUpgradeResponse.init(decoding:))
            let inputs = UpgradeRun.View(
                answers: responses, ready: view.ready, holdsLease: lease == .held)
            guard let next = run?.advance(inputs, at: view.now) else { return }
            request.phase = next.phase
            request.target = next.target ?? NodeID(.zero)
            actions.append(.publish(key: ClusterUpgradeRequest.key, value: request.encoded))
            if next.phase == .over { stage = .idle }
        }
    }

    /// Handles the result of the outstanding task.
    package mutating func finishTask(
        _ result: MaintenanceResult, _ view: MaintenanceView,
        into actions: inout [MaintenanceAction]
    ) {
        let fix = "nothing was changed; specify another file"
        switch (stage, result) {
        case (.checking(let command, let number), .binary(let version, let hash)):
            let request = ClusterUpgradeRequest(
                number: number, phase: .check, hash: hash, path: command.file)
            stage = .comparing(request, version, allowsAnyVersion: command.allowsAnyVersion)
            actions.append(.run(.readInstalledVersion))
        case (.comparing(let request, let version, let allowsAnyVersion), .version(let installed)):
            if !allowsAnyVersion, let objection = installed.objection(to: version) {
                let text = objection + " (pass --any-version to override)"
                return reject(MaintenanceRejection(.refused, text, fix: fix), into: &actions)
            }
            stage = .proving(request)
            actions.append(.run(.proveUpgrade(request, owner: view.node)))
        case (.proving(var request), .proof(let proof)):
            request.proof = proof
            do {
                stage = .acquiring(request, try machines(view), until: view.now + Self.leaseLimit)
                deadline = view.now
            } catch {
                reject(error, into: &actions)
            }
        case (.proving, _): reject(Self.notServer, into: &actions)
        case (.checking, .failed(let reason)), (.comparing, .failed(let reason)):
            reject(MaintenanceRejection(.refused, reason, fix: fix), into: &actions)
        default: break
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
        let (members, ready) = (view.cluster.members, view.ready)
        let agents = view.cluster.agents.filter { agent in
            !members.contains { $0.node == agent.node }
        }
        let listed: [(NodeID?, String, Bool)] =
            members.map { ($0.node, $0.name, true) } + agents.map { ($0.node, $0.name, false) }
        var machines: [UpgradeRun.Machine] = []
        var problems: [String] = []
        for (node, listedName, isServer) in listed {
            let name = node.flatMap { view.hostnames[$0] } ?? listedName
            if let node, ready.contains(node) {
                machines.append(UpgradeRun.Machine(node: node, name: name, isServer: isServer))
            } else {
                problems.append(name)
            }
        }
        guard problems.isEmpty, machines.contains(where: { $0.node == view.node }) else {
            let names = problems.isEmpty ? "this machine" : problems.joined(separator: ", ")
            throw MaintenanceRejection(
                .refused, "the cluster is not healthy: \(names) is not ready",
                fix: "start it, or remove it with `edgevpn-swift cluster remove`")
        }
        return machines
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
