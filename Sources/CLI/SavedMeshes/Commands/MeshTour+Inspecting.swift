import JSONCoding
import HTTPAPI
import MeshBase
import MeshNode
import NodeClient
import Operations
import ProcessSupport

/// The commands that change nothing.
extension MeshTour {
    package func inspect(_ meshes: [SavedMesh], with command: MeshCommandLine) async throws
        -> CommandExit
    {
        let results = await visit(meshes, activity: "visited", printing: \.lines) { visit in
            try visit.requireSite()
            let output = try await visit.capture(command.arguments(adding: jsonFlag))
            return MeshResult(visit.mesh.name, of: output)
        }
        return try finish(results, summary: [])
    }

    var jsonFlag: [String] { printsJSON ? ["--json"] : [] }

    /// Runs `doctor` on the `target` machines of each mesh.
    package func diagnose(_ meshes: [SavedMesh], on target: String, isVerbose: Bool) async throws
        -> CommandExit
    {
        let showsFixes = isVerbose || meshes.count == 1
        let results = await visit(meshes, activity: "checked") { result in
            guard showsFixes, !result.output.isEmpty else { return result.findingLines }
            var report = result
            report.problems = []
            return meshes.count == 1 ? report.output + report.findingLines : report.lines
        } _: { visit in
            try await Self.diagnose(visit, on: target, isVerbose: isVerbose)
        }
        var summary = ["healthy meshes: \(results.count { $0.status == .ok }) of \(results.count)"]
        if !showsFixes,
            let first = results.first(where: { $0.status == .problem && $0.result != nil })
        {
            summary.insert("for the fixes, run `edgevpn-swift doctor --mesh \(first.mesh)`", at: 0)
        }
        return try finish(results, summary: summary)
    }

    private static let emptySite: String =
        "only its hub has joined; start the site's machines with this mesh's token"

    private static func diagnose(_ visit: Visit, on target: String, isVerbose: Bool) async throws
        -> MeshResult
    {
        try visit.requireSite()
        let machines = try await Fleet(target, through: visit.client).map {
            try await $0.ask(RunDoctor()).findings
        }
        // The hub may not have noticed yet that the uplink is down.
        let lost = Set(machines.filter { $0.error?.kind == .unavailable }.map(\.id))
        guard !lost.isSuperset(of: visit.trust.siteMachines.map(\.id)) else {
            throw visit.onlyHubResponds
        }
        let isEmpty = await visit.hasOnlyHubs()
        let problems = FleetText.problems(machines) + (isEmpty ? [Self.emptySite] : [])
        var result = MeshResult(
            visit.mesh.name, problems.isEmpty ? .ok : .problem, problems: problems)
        result.result = try JSONValue(encoding: machines)
        // Without output, the problems are printed instead of the hub's own report.
        result.output =
            isEmpty
            ? []
            : FleetText.doctor(machines, isVerbose: isVerbose, TextLayout(isTerminal: false))
                .nonemptyLines
        result.notes = try visit.mesh.record().outstanding.map { "outstanding: \($0)" }
        return result
    }
}
