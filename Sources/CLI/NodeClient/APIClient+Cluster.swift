import Glibc
import HTTPAPI
import Operations
import ProcessSupport

// Membership changes that return when the change is complete.
extension APIClient {
    /// Long enough for requests to two servers in a row to time out.
    private static let leaveLimit = Duration.seconds(150)
    /// Several times as long as the datastore takes to change its members.
    private static let removeLimit = Duration.seconds(60)
    /// A removal and a join, with one retry each.
    private static let rejoinLimit = Duration.seconds(400)

    package func leaveCluster() async throws -> ClusterStatusModel {
        var status = try await ask(LeaveCluster())
        var limit = WaitLimit(Self.leaveLimit)
        try await ProgressPrinter(show: printError).printUntilDone(
            fix:
                "the node keeps trying; run `edgevpn-swift doctor` to see the cause, or `edgevpn-swift cluster rejoin` to cancel the leave"
        ) {
            status = try await ask(ShowCluster())
            guard status.cluster.phase != .none else { return ProgressModel(state: .done) }
            guard !status.cluster.works else {
                throw CommandFailure.operating(
                    "the leave was canceled by `cluster rejoin` or by a restart of the node",
                    fix: "to leave the cluster, run this command again")
            }
            return limit.progress(
                status.cluster, failure: "this machine has not left the cluster yet")
        }
        return try await waitForLeaseHandover(status)
    }

    /// The other lease voters may need this node's vote to replace it, so it must not stop before.
    private func waitForLeaseHandover(_ left: ClusterStatusModel) async throws -> ClusterStatusModel
    {
        let (own, end) = (
            try await ask(ShowStatus()).node.id, ContinuousClock.now + Self.removeLimit
        )
        var status = left
        while status.cluster.leaseVoters?.contains(own) == true {
            guard ContinuousClock.now < end else {
                writeLine(
                    "warning: this machine is still a lease voter; before you stop its node, check "
                        + "that `edgevpn-swift cluster status` no longer lists it",
                    to: STDERR_FILENO)
                break
            }
            try await Task.sleep(for: .milliseconds(500))
            status = try await ask(ShowCluster())
        }
        return status
    }

    package func rejoinCluster() async throws -> ClusterStatusModel {
        var status = try await ask(RejoinCluster())
        var limit = WaitLimit(Self.rejoinLimit)
        var rejoin = RejoinProgress()
        try await ProgressPrinter(show: printError).printUntilDone(
            fix: "the node keeps trying; run `edgevpn-swift doctor` to see the cause"
        ) {
            status = try await ask(ShowCluster())
            guard !status.cluster.works else { return ProgressModel(state: .done) }
            var progress = limit.progress(
                status.cluster, failure: "this machine has not rejoined yet")
            progress.waitingFor = try rejoin.observe(status.cluster)
            return progress
        }
        return status
    }

    package func removeFromCluster(_ machine: String) async throws -> RemoveMachine.Answer {
        let removed = try await ask(RemoveMachine(machine))
        var limit = WaitLimit(Self.removeLimit)
        try await ProgressPrinter(show: printError).printUntilDone(
            fix: "check `edgevpn-swift cluster status`, then run this command again"
        ) {
            guard try await isListed(removed.name) else { return ProgressModel(state: .done) }
            return limit.progress(
                try await ask(ShowCluster()).cluster,
                failure: "\(removed.name) has not been removed yet")
        }
        return removed
    }

    /// Repeats the removal request, which is idempotent.
    private func isListed(_ name: String) async throws -> Bool {
        do throws(APIClientError) {
            _ = try await ask(RemoveMachine(name))
            return true
        } catch {
            if case .answered(let failure) = error {
                if failure.kind == .notFound { return false }
                // The quorum is briefly lost during a membership change.
                if failure.kind == .unavailable { return true }
            }
            throw error
        }
    }
}

/// Ends the wait for a change that has no progress of its own. A drain does not count, because a
/// disruption budget may hold it for any time.
private struct WaitLimit {
    private let limit: Duration
    private var start: ContinuousClock.Instant = .now

    init(_ limit: Duration) { self.limit = limit }

    mutating func progress(_ cluster: ClusterModel, failure: String) -> ProgressModel {
        if cluster.isDraining == true { start = .now }
        let reason = cluster.reason.flatMap { $0.isEmpty ? nil : $0 }
        guard ContinuousClock.now - start >= limit else {
            return ProgressModel(state: .running, waitingFor: reason)
        }
        return ProgressModel(
            state: .failed, problem: "\(failure): \(reason ?? "no reason reported")")
    }
}
