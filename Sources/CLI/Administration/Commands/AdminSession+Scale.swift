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
    /// Most obstacles are part of a normal step, and end before this.
    private static let quietPeriod: Duration = .seconds(45)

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
        var shown: Set<String> = []
        while true {
            guard let latest = try? await client.ask(PlanScaling(servers: plan.after)) else {
                throw CommandFailure.operating("the node has stopped responding", fix: resume)
            }
            guard latest.plan.before == plan.after else {
                throw CommandFailure.operating(
                    "another command has set the number of servers to \(latest.plan.before)",
                    fix: "check `edgevpn-swift audit`")
            }
            if latest.plan.servers != servers, !latest.plan.servers.isEmpty {
                for name in latest.plan.servers where !servers.contains(name) {
                    prompt.show("\(name) is a server")
                }
                for name in servers where !latest.plan.servers.contains(name) {
                    prompt.show("\(name) is no longer a server")
                }
                servers = latest.plan.servers
                lastStep = .now
            }
            // With enough machines, only the servers' own report ends the scaling.
            let isOver = servers.count < plan.after ? latest.isSettled : !latest.isScaling
            if isOver, (plan.reachable...plan.after).contains(servers.count) { return servers }

            let cause = latest.waitingFor?.text ?? "no machine has become available as a server"
            let waited = ContinuousClock.now - lastStep
            guard waited < Self.stepLimit else {
                throw CommandFailure.operating(
                    "the scaling makes no progress: \(cause)",
                    fix: "run `edgevpn-swift doctor`; \(resume)")
            }
            if waited > Self.quietPeriod, latest.waitingFor != nil, shown.insert(cause).inserted {
                prompt.show("still waiting: \(cause)")
            }
            try await Task.sleep(for: .milliseconds(500))
        }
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
            "one machine at a time stops any pods, moves its data to a backup directory and rejoins"
        return ["number of servers: \(before) -> \(after)"] + steps
            + (steps.isEmpty ? [] : [method])
    }

    fileprivate var result: String {
        reachable < after ? "\(reachable) of \(after) servers" : counted(after, "server")
    }
}
