import ClusterPlan
import Consensus
import Cryptography
import HTTPAPI
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// The commands that sign an ``Appointment``. Each takes these steps:
///
/// 1. Read the duties and the members from the node, and find the owner key.
/// 2. Check everything that can be checked, show the plan, and get consent for its risks.
/// 3. Sign the appointment in this process, and send it to the node, which stores and replicates it.
///
/// Nothing stops before step 3. After it, the nodes finish the work without the command.
package struct Recovery {
    let client: APIClient
    var keys: OwnerKeys
    let prompt: Prompt
    private(set) var trust: TrustModel
    private(set) var duties: DutiesModel

    package static func open(_ client: APIClient, keys: OwnerKeys, prompt: Prompt) async throws
        -> Recovery
    {
        let trust = try await client.trust()
        guard let duties = try await client.dutiesIfSupported() else {
            throw CommandFailure.operating(
                "the running node is an earlier release, which cannot do this",
                fix: ServiceCommands.current.restartAdvice)
        }
        return Recovery(client: client, keys: keys, prompt: prompt, trust: trust, duties: duties)
    }

    mutating func refresh() async throws {
        (trust, duties) = (try await client.trust(), try await client.ask(ShowDuties()))
    }

    func ownerKey() throws -> AdminKey { try keys.require(owner: trust.owner, of: trust.meshBytes) }

    func submit(
        _ duty: Appointment.Duty, _ subject: String, generation: UInt32, facts: GenesisFacts? = nil
    ) async throws {
        try await client.submit(
            duty, subject, generation: generation, facts: facts, signedWith: ownerKey())
    }

    func requireFounderRole() throws(CommandFailure) {
        guard let problem = duties.founderProblem else { return }
        throw .refused(
            "this machine cannot be the founder: \(problem)",
            fix: "correct that, or run the command on a machine that can be a server")
    }

    func label(_ ids: [String]) -> String { list(trust.members.filter { ids.contains($0.id) }) }

    /// The risks of a new cluster, whatever its data.
    var replacementRisks: [AdminRisk] {
        var risks: [AdminRisk] = []
        if !duties.onlineServers.isEmpty {
            risks.append(
                AdminRisk(
                    .confirmation,
                    "the cluster that runs on \(label(duties.onlineServers)) stops, and its data is renamed",
                    fix:
                        "if you may need that data, run `edgevpn-swift cluster backup save FILE` first"
                ))
        }
        return risks + releaseRisks
    }

    var releaseRisks: [AdminRisk] {
        let earlier = trust.members.filter {
            $0.online && $0.role != nil
                && $0.release ?? 0 < ProtocolRelease.followsAppointments.rawValue
        }
        guard !earlier.isEmpty else { return [] }
        return [
            AdminRisk(
                earlier.contains { $0.role == .server } ? .force : .none,
                "these machines run a release that ignores the appointment: \(list(earlier))",
                fix: "upgrade them, and they follow it")
        ]
    }

    /// Returns the outcome of a dry run, or `nil` if the command may continue.
    func approve(_ plan: [String], risks: [AdminRisk], question: String? = nil) throws
        -> AdminOutcome?
    {
        let lines = plan.map { "  " + $0.printable }
        guard !prompt.isDryRun else { return AdminOutcome(notes: lines + risks.map(\.line)) }
        if try !prompt.approve(lines, risks: risks, question: question) { show(plan, risks: risks) }
        return nil
    }

    func show(_ plan: [String], risks: [AdminRisk]) {
        let lines = ["Plan:"] + plan.map { "  " + $0.printable } + risks.map(\.line)
        prompt.show(lines.joined(separator: "\n"))
    }

    /// Waits until the cluster of `generation` works on this machine, or keeps failing.
    func waitForCluster(generation: UInt32) async throws {
        prompt.show("this machine is the founder; waiting for the cluster to start")
        let end = ContinuousClock.now + .seconds(900)
        var lastGood = ContinuousClock.now
        var shown: Set<String> = []
        while true {
            let cluster = try await client.ask(ShowCluster()).cluster
            if cluster.generation ?? 0 >= Int(generation), cluster.works { return }
            let failure = cluster.findings?.first { $0.code == "founding-failing" }
            if failure == nil || cluster.founder == nil { lastGood = .now }
            if let failure, ContinuousClock.now - lastGood > .seconds(30),
                shown.insert(failure.text).inserted
            {
                prompt.show("still waiting: \(failure.text.printable)")
            }
            // The node reports why its previous datastore stopped until the new one has started.
            guard ContinuousClock.now < min(end, lastGood + .seconds(120)) else {
                throw CommandFailure.operating(
                    (failure?.text ?? "the cluster is not ready: \(cluster.reason ?? "")")
                        .printable,
                    fix:
                        "nothing was deleted, and the node keeps trying; follow it with `edgevpn-swift doctor`"
                )
            }
            try await Task.sleep(for: .milliseconds(500))
        }
    }
}

extension APIClient {
    /// Returns `nil` if the node runs a release without appointments.
    package func dutiesIfSupported() async throws(APIClientError) -> DutiesModel? {
        do throws(APIClientError) {
            return try await ask(ShowDuties())
        } catch {
            if case .answered(let problem) = error, problem.kind == .notFound { return nil }
            throw error
        }
    }

    func submit(
        _ duty: Appointment.Duty, _ subject: String, generation: UInt32, facts: GenesisFacts? = nil,
        signedWith key: AdminKey
    ) async throws {
        let appointment = Appointment(
            duty, try nodeID(subject, "subject").bytes, generation: generation,
            facts: facts?.encoded ?? [], meshID: key.meshID
        ) { key.signingKey.sign($0).bytes }
        _ = try await ask(CommandFounding(signedReset: appointment.encoded))
    }

    /// Lets new machines verify the cluster without its voters.
    func endorse(_ hash: String, signedWith key: AdminKey) async throws {
        let generation = try await ask(ShowCluster()).cluster.generation ?? 1
        try await submit(.endorsement, hash, generation: UInt32(generation), signedWith: key)
    }
}
