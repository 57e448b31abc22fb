/// The order in which a change is applied to many meshes.
package enum MeshRollout {
    /// Tries the change in one mesh at a time, until it succeeds or its command fails. An unreachable
    /// mesh, or one in which the command did not run, is no sign of a bad change.
    ///
    /// - Parameter plans: those of unreachable meshes come last.
    /// - Parameter isTested: whether an earlier run has finished the change in some mesh.
    /// - Parameter change: applies some plans. Its second argument is whether this is a trial.
    package static func apply(
        _ plans: [MeshResult], isTested: Bool,
        _ change: ([MeshResult], Bool) async -> [MeshResult]
    ) async -> [MeshResult] {
        var waiting = plans[...]
        var results: [MeshResult] = []
        while !isTested, let plan = waiting.popFirst() {
            results += await change([plan], true)
            if results.last?.hasFailedCommand == true {
                return results + waiting.map { MeshResult($0.mesh, .skipped) }
            }
            // No remaining site could confirm a trial.
            if results.last?.status == .ok || plan.status == .unreachable { break }
        }
        return await results + change(Array(waiting), false)
    }
}
