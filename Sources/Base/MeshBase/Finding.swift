/// A diagnostic about the cluster. The API publishes it under this name, with these fields.
package struct Finding: Codable, Hashable, Sendable {
    /// In order of increasing severity.
    package enum Level: String, Codable, Hashable, Sendable, CaseIterable, Comparable {
        /// No action is needed now.
        case note
        /// Something is broken, but the cluster is still available.
        case problem
        /// The cluster is unavailable, or this machine is not part of it.
        case outage

        package static func < (left: Level, right: Level) -> Bool {
            allCases.prefix { $0 != right }.contains(left)
        }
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

    package init(
        code: String, level: Level, machine: String? = nil, hostname: String? = nil, text: String,
        fix: String
    ) {
        self.code = code
        self.level = level
        self.machine = machine
        self.hostname = hostname
        self.text = text
        self.fix = fix
    }
}
