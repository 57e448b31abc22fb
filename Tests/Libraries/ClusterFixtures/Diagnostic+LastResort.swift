import ClusterModel
import MeshBase

extension Diagnostic {
    /// The command that removes a member or discards data, if the remedy ends with one.
    package var lastResort: Remedy.Command? {
        if case .run(let command, _)? = remedy.steps.last?.action, command != .doctor {
            command
        } else {
            nil
        }
    }
}
