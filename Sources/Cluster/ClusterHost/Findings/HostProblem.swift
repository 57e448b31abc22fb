import MeshBase

/// A finding about the datastore's host, in the form in which the root helper passes it to the node.
package enum HostProblem: Codable, Hashable, Sendable {
    case failedStep(HostConcern, cause: String)
    /// The cause stays in `file` until the operator deletes that.
    case failedHook(cause: String, file: String)

    package var diagnostic: Diagnostic {
        switch self {
        case .failedStep(let concern, let cause):
            Diagnostic(
                code: concern, concern.level, "\(concern.summary) (\(cause))",
                remedy: Remedy(.manual("\(concern.advice); the node retries automatically")))
        case .failedHook(let cause, let file):
            Diagnostic(
                code: HostConcern.afterHook, HostConcern.afterHook.level,
                "\(HostConcern.afterHook.summary) (\(cause))",
                remedy: Remedy(.manual(HostConcern.afterHook.advice))
                    .then(.shell("rm \(file.shellQuoted)")))
        }
    }
}
