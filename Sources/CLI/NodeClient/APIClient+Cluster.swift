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
        let end = ContinuousClock.now + Self.leaveLimit
        // A node that reports no findings counts as working while it leaves.
        let reportsLeave = !status.cluster.works
        while status.cluster.phase != .none {
            if reportsLeave, status.cluster.works {
                throw CommandFailure.operating(
                    "the leave was canceled by `cluster rejoin` or by a restart of the node",
                    fix: "to leave the cluster, run this command again")
            }
            guard ContinuousClock.now < end else {
                throw CommandFailure.operating(
                    "this machine has not left the cluster yet: "
                        + "\(status.cluster.reason ?? "no server responds")",
                    fix: "the node keeps trying; run `edgevpn-swift doctor` to see the cause, or "
                        + "`edgevpn-swift cluster rejoin` to cancel the leave")
            }
            try await Task.sleep(for: .milliseconds(500))
            status = try await ask(ShowCluster())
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
        let start = ContinuousClock.now
        var progress = RejoinProgress()
        while !status.cluster.works {
            let elapsed = ContinuousClock.now - start
            if let line = try progress.observe(status.cluster, after: elapsed) { printError(line) }
            guard elapsed < Self.rejoinLimit else {
                throw CommandFailure.operating(
                    "this machine has not rejoined yet: \(status.cluster.reason ?? "no reason")",
                    fix: "the node keeps trying; run `edgevpn-swift doctor` to see the cause")
            }
            try await Task.sleep(for: .milliseconds(500))
            status = try await ask(ShowCluster())
        }
        return status
    }

    package func removeFromCluster(_ machine: String) async throws -> RemoveMachine.Answer {
        let removed = try await ask(RemoveMachine(machine))
        let end = ContinuousClock.now + Self.removeLimit
        while try await isListed(removed.name) {
            guard ContinuousClock.now < end else {
                let reason = try await ask(ShowCluster()).cluster.reason
                throw CommandFailure.operating(
                    "\(removed.name) has not been removed yet: "
                        + "\(reason ?? "no reason reported")",
                    fix: "check `edgevpn-swift cluster status`, then run this command again")
            }
            try await Task.sleep(for: .milliseconds(500))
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
