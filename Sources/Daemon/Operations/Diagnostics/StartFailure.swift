import HTTPAPI
import MeshBase
import ProcessSupport

/// Why `up` exited, in a form that outlives it.
package struct StartFailure: Codable, Hashable, Sendable {
    package var cause: String
    package var fix: String
    /// A command line that carries out the fix.
    var command: String?
    /// See ``ConfigError/discardCommand``.
    var discardCommand: String?
    /// Whether the token and the state directory belong to different meshes.
    var isOtherMesh: Bool = false

    /// Returns at least one failure.
    package static func all(in error: any Error) -> [StartFailure] {
        switch error {
        case let error as NodeServiceError:
            var failure = StartFailure(cause: "\(error)", fix: error.fix, command: error.command)
            if case .otherMesh = error { failure.isOtherMesh = true }
            if case .storage(.corrupt(let path, _)) = error {
                failure.discardCommand = NodeServiceError.leaveCommand(
                    stateDirectory: path.parentPath)
            }
            return [failure]
        case let error as CommandFailure where !error.problems.isEmpty:
            return error.problems.map {
                StartFailure(
                    cause: $0.descriptionWithoutFix, fix: $0.fix, discardCommand: $0.discardCommand)
            }
        case let error as APIListenError:
            return [StartFailure(cause: error.message, fix: error.fix)]
        default: return [StartFailure(cause: "\(error)", fix: "fix that error")]
        }
    }
}
