import HTTPAPI
import MeshBase
import ProcessSupport

/// Why `up` exited, in a form that outlives it.
package struct StartFailure: Codable, Hashable, Sendable {
    package var cause: String
    package var fix: String
    /// A command line that carries out the fix.
    var command: String?
    /// Whether the token and the state directory belong to different meshes.
    var isOtherMesh: Bool = false

    /// Returns at least one failure.
    package static func all(in error: any Error) -> [StartFailure] {
        switch error {
        case let error as NodeServiceError:
            var failure = StartFailure(cause: "\(error)", fix: error.fix, command: error.command)
            if case .otherMesh = error { failure.isOtherMesh = true }
            return [failure]
        case let error as CommandFailure where !error.problems.isEmpty:
            return error.problems.map { StartFailure(cause: $0.descriptionWithoutFix, fix: $0.fix) }
        case let error as APIListenError:
            return [StartFailure(cause: error.message, fix: error.fix)]
        default: return [StartFailure(cause: "\(error)", fix: "fix that error")]
        }
    }
}
