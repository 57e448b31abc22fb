/// The form in which the API publishes a ``Diagnostic`` about the cluster.
package struct Finding: Codable, Hashable, Sendable {
    /// In order of increasing severity.
    package enum Level: String, Codable, Hashable, Sendable, CaseIterable {
        /// No action is needed now.
        case note
        /// Something is broken, but the cluster is still available.
        case problem
        /// The cluster is unavailable, or this machine is not part of it.
        case outage

    }

    /// A machine-readable code, such as `quorum-lost` or `server-down`.
    package var code: String
    package var level: Level
    /// The affected node's ID; absent if the finding is not about a single node.
    package var machine: String?
    /// The affected node's hostname.
    package var hostname: String?
    package var text: String
    package var fix: String

}
