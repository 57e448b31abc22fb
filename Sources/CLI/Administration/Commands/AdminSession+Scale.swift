import NodeClient
import AdminLog
import HTTPAPI
import MeshBase
import Operations
import ProcessSupport

/// `cluster scale`. The command signs the number and then only watches, so an interruption stops
/// nothing.
extension AdminSession {
    /// Enough for a slow first start of Kubernetes.
    private static let stepLimit: Duration = .seconds(600)

    package func scale(to count: Int) async throws -> AdminOutcome {
        guard key.id == state.owner else { throw CommandFailure(.notOwner) }
        let current = try await client.ask(PlanScaling(servers: count))
        if let refusal = current.refusal {
            throw CommandFailure.refused(
                "the cluster cannot have \(counted(count, "server")): \(refusal.text)",
                fix: refusal.fix)
        }
        let plan = current.plan
        let isSigned = plan.before == count && (current.isScaling || plan.changes.isEmpty)
        let command =
            isSigned
            ? AdminCommand(entries: []) : try sign { signer, _ in try signer.scale(to: count) }
        var request = AdminRequest("the cluster has \(plan.result)", command)
        request.scaling = plan
        if !isSigned { (request.change, request.otherRisks) = (.scale(to: count), current.risks) }
        var outcome: AdminOutcome
        if isSigned, !prompt.isDryRun {
            outcome = AdminOutcome(request.summary)
        } else {
            request.question = "Scale the cluster to \(counted(count, "server"))?"
            outcome = try await perform(request)
        }
        guard !prompt.isDryRun else { return outcome }
        prompt.announce(outcome)
        outcome.servers = try await follow(plan)
        outcome.notes.append("servers: \((outcome.servers ?? []).joined(separator: ", "))")
        return outcome
    }

    /// Prints each role change until the plan is complete. Returns the servers' hostnames.
    private func follow(_ plan: ScalingPlanModel) async throws -> [String] {
        let resume = "the nodes continue by themselves, and the same command shows their progress"
        var servers = plan.servers
        var lastStep = ContinuousClock.now
        var progress = ProgressModel(state: .running)
        try await ProgressPrinter(show: prompt.show).printUntilDone(
            fix: "run `edgevpn-swift doctor`; \(resume)"
        ) {
            guard let latest = try? await client.ask(PlanScaling(servers: plan.after)) else {
                throw CommandFailure.operating("the node has stopped responding", fix: resume)
            }
            guard latest.plan.before == plan.after else {
                throw CommandFailure.operating(
                    "another command has set the number of servers to \(latest.plan.before)",
                    fix: "check `edgevpn-swift audit`")
            }
            if latest.plan.servers != servers, !latest.plan.servers.isEmpty {
                progress.steps += latest.plan.servers.filter { !servers.contains($0) }.map {
                    "\($0) is a server"
                }
                progress.steps += servers.filter { !latest.plan.servers.contains($0) }.map {
                    "\($0) is no longer a server"
                }
                servers = latest.plan.servers
                lastStep = .now
            }
            // With enough machines, only the servers' own report ends the scaling.
            let isOver = servers.count < plan.after ? latest.isSettled : !latest.isScaling
            progress.waitingFor = latest.waitingFor?.text
            if isOver, (plan.reachable...plan.after).contains(servers.count) {
                progress.state = .done
            } else if ContinuousClock.now - lastStep >= Self.stepLimit {
                progress.state = .failed
                progress.problem =
                    "the scaling makes no progress: "
                    + (progress.waitingFor ?? "no machine has become available as a server")
            }
            return progress
        }
        return servers
    }
}

extension PlanScaling.Answer {
    fileprivate var risks: [AdminRisk] {
        var risks: [AdminRisk] = []
        if plan.reachable < plan.after {
            risks.append(
                AdminRisk(
                    .none, "only \(plan.reachable) of \(plan.after) servers are available",
                    fix: "add machines that may be servers, and they take the free slots"))
        }
        if plan.reachable < 3 {
            risks.append(
                AdminRisk(
                    .none,
                    "with \(counted(plan.reachable, "server")), the cluster stops if a server fails",
                    fix: "keep a backup on another machine"))
        }
        return risks
    }
}

extension ScalingPlanModel {
    var lines: [String] {
        let steps = changes.map {
            "\($0.hostname): becomes \($0.role == "server" ? "a server" : "an agent")"
        }
        let method =
            "one machine at a time evicts any pods, moves its data to a backup directory and rejoins"
        let secrets =
            "a previous server deletes the cluster's keys, but has known them, and its renamed data has the cluster's contents"
        return ["number of servers: \(before) -> \(after)"] + steps
            + (steps.isEmpty ? [] : [method])
            + (pods ?? []).map(\.printable)
            + (changes.contains { $0.role != "server" } ? [secrets] : [])
    }

    fileprivate var result: String {
        reachable < after ? "\(reachable) of \(after) servers" : counted(after, "server")
    }
}
