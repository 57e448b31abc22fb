import JSONCoding
import Administration
import LinuxIO
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// Makes one change in many meshes.
///
/// 1. Plan it in each mesh, with a dry run.
/// 2. Show one summary, get consent, and record the change as outstanding in every mesh.
/// 3. Apply it to one mesh, and stop if the command fails there. See ``MeshRollout``.
/// 4. Apply it to the others. It stays outstanding in a mesh until the site confirms it.
package struct MeshChange: Sendable {
    /// How the command plans a change and gets consent for it.
    package struct Traits: Sendable {
        /// A command without a dry run is harmless, and needs no consent.
        let hasDryRun: Bool
        /// Whether it signs entries of the admin log. Only such a command is passed `--yes`, which
        /// means `--force` to `set`.
        let isSigned: Bool
        /// Whether the operator must check the member list, because a thief may have added to it.
        let showsMembers: Bool
        /// The names of the machines that it revokes or forgets.
        let removes: [String]

        package init(hasDryRun: Bool, isSigned: Bool, showsMembers: Bool, removes: [String]) {
            self.hasDryRun = hasDryRun
            self.isSigned = isSigned
            self.showsMembers = showsMembers
            self.removes = removes
        }
    }

    private let command: MeshCommandLine
    private let digest: String
    private let traits: Traits
    private let tour: MeshTour

    private static let submittedPlan: [String] = ["no change: the command has run before"]

    package init(_ command: MeshCommandLine, _ traits: Traits, tour: MeshTour) {
        self.command = command
        digest = command.digest
        self.traits = traits
        self.tour = tour
    }

    package func run(in selected: [SavedMesh]) async throws -> CommandExit {
        let finished = finishedMeshes(among: selected)
        let meshes = selected.filter { !finished.contains($0) }
        let earlier = finished.map { MeshResult($0.name) }
        let plans = await tour.visit(meshes, activity: "planned", printing: \.findingLines, plan)
        let ready = plans.filter { !$0.output.isEmpty }.sorted { Self.rank($0) < Self.rank($1) }
        let failed = plans.filter(\.output.isEmpty)
        var summary = MeshSummary.lines(of: ready)
        if !finished.isEmpty { summary.append("done already in \(Self.count(finished))") }
        if command.flags.contains("--dry-run") {
            return try tour.finish(
                earlier + plans, summary: ["dry run: nothing was changed"] + summary)
        }
        if ready.isEmpty, failed.contains(where: \.isUsageError) {
            _ = try tour.finish(earlier + plans, summary: ["nothing was changed"])
            return .invalidUsage
        }
        if !failed.isEmpty { summary.append("stays outstanding in \(Self.count(failed))") }
        try approve(summary)
        // A record that cannot be written fails the mesh's own visit.
        for mesh in meshes { try? mesh.update { $0.approve(command.text) } }
        let applied = await apply(ready, in: meshes, isTested: !finished.isEmpty)
        return try report(applied, others: earlier + failed)
    }

    /// Once a change is done everywhere, the same command is a new change, such as another rotation.
    private func finishedMeshes(among meshes: [SavedMesh]) -> [SavedMesh] {
        let records = meshes.map { try? $0.record() }
        guard records.contains(where: { $0?.isOutstanding(command.text) == true }) else {
            return []
        }
        return zip(meshes, records).filter { $1?.hasFinished(command.text, digest: digest) == true }
            .map(\.0)
    }

    /// - Returns: a result whose output is the plan, or is empty if the command cannot run.
    @Sendable private func plan(_ visit: Visit) async throws -> MeshResult {
        // A hub passes signed entries on when the site returns.
        if !traits.isSigned { try visit.requireSite() }
        var plan = MeshResult(visit.mesh.name)
        plan.output = ["run `\(command.text)`"]
        if traits.hasDryRun {
            let run = try await visit.capture(command.arguments(adding: ["--dry-run"]))
            plan = MeshResult(visit.mesh.name, of: run)
            if plan.isUsageError, try visit.hasRemoved(traits.removes, digest: digest) {
                plan = MeshResult(visit.mesh.name)
                plan.output = Self.submittedPlan
            } else if !plan.output.isEmpty {
                let members = visit.trust.members.map(\.label).sorted().joined(separator: ", ")
                let context =
                    traits.showsMembers
                    ? ["check that you recognize every member: \(members)"]
                    : run.errors.nonemptyLines
                let isHeading = plan.output.count > 1 && plan.output[0].hasPrefix("dry run")
                plan.output = context + plan.output.dropFirst(isHeading ? 1 : 0)
            }
        }
        guard !plan.output.isEmpty else { return plan }
        plan.result = .array(plan.output.map(JSONValue.string))
        if !visit.trust.reachesSite {
            plan.status = .unreachable
            plan.problems = [errorSummary(visit.onlyHubResponds.description)]
        }
        return plan
    }

    /// The first mesh tests the change, so it should be one that is fully online and still needs it.
    private static func rank(_ plan: MeshResult) -> Int {
        if plan.status == .unreachable { return 3 }
        return plan.output == submittedPlan ? 2 : plan.status == .ok ? 0 : 1
    }

    private func approve(_ summary: [String]) throws {
        let prompt = Prompt(isAssumed: command.flags.contains("--yes") || !traits.hasDryRun)
        guard try !prompt.approve(summary, risks: [], question: "Apply this plan?") else { return }
        printError((["Plan:"] + summary).joined(separator: "\n"))
    }

    /// - Parameter isTested: whether an earlier run has finished the change in some mesh.
    private func apply(_ plans: [MeshResult], in meshes: [SavedMesh], isTested: Bool) async
        -> [MeshResult]
    {
        let approved = Dictionary(plans.map { ($0.mesh, $0.output) }) { $1 }
        let byName = Dictionary(meshes.map { ($0.name, $0) }) { $1 }
        return await MeshRollout.apply(plans, isTested: isTested) { plans, isTrial in
            await tour.visit(
                plans.compactMap { byName[$0.mesh] },
                activity: isTrial ? "first change" : "changed"
            ) {
                $0.status == .ok ? ["done     \($0.mesh)"] : $0.lines
            } _: {
                try await apply(approved[$0.mesh.name] ?? [], during: $0)
            }
        }
    }

    private func apply(_ approved: [String], during visit: Visit) async throws -> MeshResult {
        guard try await plan(visit).output == approved else {
            try visit.requireSite()
            throw CommandFailure.refused(
                "the mesh has changed since the plan was shown", fix: "run the command again")
        }
        var result = MeshResult(visit.mesh.name)
        // Recorded first, because this process may be killed while the command runs.
        try visit.mesh.update { $0.setSubmitted(true, digest: digest) }
        if approved != Self.submittedPlan {
            let flags = command.flags.filter { $0 != "--yes" } + (traits.isSigned ? ["--yes"] : [])
            result = MeshResult(
                visit.mesh.name, of: try await visit.capture(command.arguments(adding: flags)))
        }
        guard result.status == .ok else {
            try visit.mesh.update { $0.setSubmitted(false, digest: digest) }
            return result
        }
        if traits.isSigned { try await visit.confirmDelivery() }
        try visit.mesh.update { $0.finish(command.text) }
        result.output.removeAll(where: approved.contains)
        return result
    }

    private func report(_ applied: [MeshResult], others: [MeshResult]) throws -> CommandExit {
        let results = applied + others
        let done = results.count { $0.status == .ok }
        var summary = MeshSummary.lines(of: applied.filter { $0.status == .ok })
        if let first = applied.first(where: \.hasFailedCommand), applied.last?.status == .skipped {
            summary.append("stopped, because the change failed in \(first.mesh)")
        }
        summary.append("finished meshes: \(done) of \(results.count)")
        if done < results.count {
            summary.append(
                "run the same command again to finish; `edgevpn-swift mesh list` shows what is outstanding"
            )
        }
        return try tour.finish(results, summary: summary)
    }

    private static func count(_ meshes: some Collection) -> String {
        counted(meshes.count, "mesh", "meshes")
    }
}
