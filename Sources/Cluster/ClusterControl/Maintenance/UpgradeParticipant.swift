import ClusterModel
import MeshBase
import NetAddress

/// A state machine without I/O that executes the requests of an upgrade on each machine.
///
///     check:     verify the sender -> verify the file
///     replace:   verify the sender -> wait for the planner -> read the Node -> install -> restart
///                -> publish the version -> wait until the Node has the new version
///     not ready: put the previous binary back -> restart -> publish the version -> fail
///
/// A new request ends the wait, so that a rollback does not wait for a K3s that cannot start.
package struct UpgradeParticipant: Sendable {
    /// A request in progress.
    private struct Job: Sendable {
        var request: ClusterUpgradeRequest
        var owner: NodeID
        /// Whether the planner has yet to allow the replacement.
        var awaitsTurn: Bool
        /// A Node that was not ready before, for example without a network plugin, need not become so.
        var wasReady: Bool = false
        var previous: K3sVersion?
        var version: K3sVersion?
        /// The end of the wait; `nil` until K3s has been restarted.
        var limit: BootInstant?
        var obstacle: String = ""
        /// The response to send once the previous K3s is back.
        var failure: String?
    }

    /// How long K3s may take to become ready again; shorter than the coordinator's timeout.
    private static let readyLimit: Duration = .seconds(840)

    private var job: Job?
    private var pending: MaintenanceTask?
    /// The publishers whose requests are still to be verified in this round.
    private var unverified: [NodeID] = []
    private var hasOpenRequests: Bool = true
    private var checkAt: BootInstant = .zero

    package init() {}

    /// When to call ``advance(_:into:)`` next.
    package var deadline: BootInstant? {
        pending == nil && (hasOpenRequests || job != nil) ? checkAt : nil
    }

    /// What the caller must request of the planner.
    package var change: PlannedChange? { job?.request.phase == .replace ? .upgrade : nil }

    /// Call when an entry in the ledger bucket `cluster` has changed.
    package mutating func entryChanged(key: String) {
        if key == ClusterUpgradeRequest.key { hasOpenRequests = true }
    }

    package mutating func advance(_ view: MaintenanceView, into actions: inout [MaintenanceAction])
    {
        guard let deadline, deadline <= view.now else { return }
        checkAt = view.now + MaintenanceView.retryInterval
        unverified = openRequests(view).keys.sorted()
        hasOpenRequests = !unverified.isEmpty
        continueRound(view, into: &actions)
    }

    /// The requests for this machine that it has neither started nor completed.
    private func openRequests(_ view: MaintenanceView) -> [NodeID: ClusterUpgradeRequest] {
        let last = view.entries[ClusterUpgradeResponse.key]?[view.node]
            .flatMap { try? ClusterUpgradeResponse(decoding: $0) }
        return view.decoded(ClusterUpgradeRequest.key, ClusterUpgradeRequest.init(decoding:))
            .filter { _, request in
                let isCompleted =
                    last?.number == request.number && last?.phase == request.phase
                    && last?.state != .working
                guard !isCompleted, request != job?.request else { return false }
                return request.phase == .check
                    || request.phase == .replace && request.target == view.node
            }
    }

    /// Verifies the next request or, after the last one, checks the K3s that is starting.
    private mutating func continueRound(
        _ view: MaintenanceView, into actions: inout [MaintenanceAction]
    ) {
        let requests = openRequests(view)
        while let owner = unverified.popLast() {
            // A request from a dead machine may be older than the K3s that is installed now.
            guard let request = requests[owner], view.isReachable(owner) else { continue }
            return run(.proveUpgrade(request, owner: owner), into: &actions)
        }
        if let job, job.awaitsTurn { return awaitTurn(job, view, into: &actions) }
        guard let job, let limit = job.limit else { return }
        if limit <= view.now || view.roster.isCrashLooping {
            giveUp(job, view, into: &actions)
        } else if view.cluster.isServing {
            run(view.cluster.role == .server ? .checkReady : .readKubelet, into: &actions)
        }
    }

    private mutating func awaitTurn(
        _ waiting: Job, _ view: MaintenanceView, into actions: inout [MaintenanceAction]
    ) {
        let published = view.entries[ClusterUpgradeRequest.key]?[waiting.owner]
        guard published.flatMap({ try? ClusterUpgradeRequest(decoding: $0) }) == waiting.request,
            view.isReachable(waiting.owner)
        else {
            return respond(.failed, "the upgrade ended before this machine's turn", into: &actions)
        }
        guard view.granted == .upgrade else { return }
        job?.awaitsTurn = false
        run(.readKubelet, into: &actions)
    }

    /// Returns to the previous binary. It never restores the snapshot, because the cluster has
    /// accepted writes since.
    private mutating func giveUp(
        _ failed: Job, _ view: MaintenanceView, into actions: inout [MaintenanceAction]
    ) {
        let reason = view.cluster.isServing ? failed.obstacle : view.cluster.reason
        guard let previous = failed.previous, let version = failed.version, previous != version,
            !Self.hasConvertedData(from: previous, to: version, view)
        else { return respond(.failed, "K3s did not become ready: \(reason)", into: &actions) }
        job?.failure = "K3s did not become ready, so \(previous.text) is installed again: \(reason)"
        run(.revert(to: previous), into: &actions)
    }

    /// etcd converts its data once every member runs the new minor version. An only server that is
    /// down may not have got that far, and loses nothing by trying the previous binary.
    private static func hasConvertedData(
        from previous: K3sVersion, to version: K3sVersion, _ view: MaintenanceView
    ) -> Bool {
        guard view.cluster.role == .server, version.needsSnapshot(toReturnTo: previous) else {
            return false
        }
        let reports = view.decoded(MaintenanceReport.key, MaintenanceReport.init(decoding:))
        let others = view.cluster.members.compactMap(\.node).filter { $0 != view.node }
        guard !others.isEmpty else { return view.cluster.isServing }
        return !others.compactMap { reports[$0].flatMap { K3sVersion($0.version) } }
            .contains(where: version.needsSnapshot)
    }

    /// Handles the result of the outstanding task.
    package mutating func finishTask(
        _ result: MaintenanceResult, _ view: MaintenanceView,
        into actions: inout [MaintenanceAction]
    ) {
        guard let task = pending.take() else { return }
        if case .proveUpgrade(let request, let owner) = task {
            return start(request, of: owner, evidence: result, view, into: &actions)
        }
        guard let current = job else { return }
        switch (task, result) {
        case (.checkBinary, .binary(let version, _)): respond(.done, version.text, into: &actions)
        case (.readKubelet, _) where current.limit == nil:
            if case .kubelet(let status) = result { job?.wasReady = status.isReady }
            run(.readInstalledVersion, into: &actions)
        case (.readInstalledVersion, _):
            if case .version(let previous) = result { job?.previous = previous }
            run(.install(path: current.request.path, hash: current.request.hash), into: &actions)
        case (.install, .version(let version)), (.revert(let version), .done):
            job?.version = version
            actions.append(.notice("installed K3s \(version.text); restarting it"))
            run(.restart(reason: "K3s was replaced by \(version.text)"), into: &actions)
        case (.revert, _):
            let text = "K3s did not become ready, and the rollback failed: \(result.problem ?? "")"
            respond(.failed, text, into: &actions)
        case (.restart, .done): run(.readReport, into: &actions)
        case (.readReport, _):
            if case .report(let report) = result {
                actions.append(.publish(key: MaintenanceReport.key, value: report.encoded))
            }
            if let failure = current.failure { return respond(.failed, failure, into: &actions) }
            job?.limit = view.now + Self.readyLimit
            checkAt = view.now + MaintenanceView.retryInterval
        case (.checkReady, .done): run(.readKubelet, into: &actions)
        case (.readKubelet, .kubelet(let status)):
            // The Node keeps the previous kubelet's status until the new one reports.
            if status.version != current.version?.text {
                job?.obstacle = "its Node still has version \(status.version)"
            } else if current.wasReady, !status.isReady {
                job?.obstacle = "its Node is not ready"
            } else {
                respond(.done, status.version, into: &actions)
            }
        case (.checkReady, _), (.readKubelet, _): job?.obstacle = result.problem ?? ""
        default: respond(.failed, result.problem ?? "", into: &actions)
        }
    }

    /// Starts a request from a server. Servers verify that with their shared secret, and agents by
    /// the sender's address.
    private mutating func start(
        _ request: ClusterUpgradeRequest, of owner: NodeID, evidence: MaintenanceResult,
        _ view: MaintenanceView, into actions: inout [MaintenanceAction]
    ) {
        var isFromServer = evidence == .proof(request.proof)
        if case .servers(let servers) = evidence, owner != view.node {
            isFromServer = servers.contains { $0 == view.addresses[owner] }
        }
        guard isFromServer, openRequests(view)[owner] == request else {
            return continueRound(view, into: &actions)
        }
        job = Job(request: request, owner: owner, awaitsTurn: request.phase == .replace)
        respond(.working, "", into: &actions)
        if request.phase == .check {
            run(.checkBinary(path: request.path, hash: request.hash), into: &actions)
        }
    }

    private mutating func run(_ task: MaintenanceTask, into actions: inout [MaintenanceAction]) {
        pending = task
        actions.append(.run(task))
    }

    private mutating func respond(
        _ state: ClusterUpgradeResponse.State, _ text: String,
        into actions: inout [MaintenanceAction]
    ) {
        guard let request = job?.request else { return }
        if state == .failed { actions.append(.warning("K3s upgrade failed: \(text)")) }
        if state != .working { job = nil }
        let response = ClusterUpgradeResponse(
            number: request.number, phase: request.phase, state: state, text: text)
        actions.append(.publish(key: ClusterUpgradeResponse.key, value: response.encoded))
    }
}
