import Configuration
import MeshBase

/// The response of `config show`.
package struct ConfigModel: Codable, Hashable, Sendable {
    /// Whether the values are those of a running node.
    package var running: Bool
    /// The configuration file and its drop-in files, in increasing order of precedence.
    package var files: [String]
    package var options: [OptionModel]
    /// Stored values that hide another value, and a failed reload.
    package var notes: [String]

    /// - Parameter active: what the node runs with; `nil` if it is not running.
    package init(
        _ desired: ResolvedOptions, active: ResolvedOptions?,
        history: OptionHistory = OptionHistory(), files: [String], notes: [String]
    ) {
        let pending = active?.differences(from: desired) ?? []
        running = active != nil
        self.files = files
        self.notes = notes
        options = NodeOption.allCases.filter { !$0.help.isEmpty || desired.settings[$0] != nil }
            .map { option in
                var model = OptionModel(option, desired.settings[option])
                if desired.settings[option]?.source == .set {
                    model.author = history.author(of: option, in: desired)
                }
                model.restartPending = pending.contains(option)
                if model.restartPending {
                    model.runningValues = active?.settings[option]?.redactedValues
                }
                return model
            }
    }
}

/// One option's effective value.
package struct OptionModel: Codable, Hashable, Sendable {
    package var name: String
    /// Absent if the default applies. Tokens are redacted.
    package var values: [String]?
    /// A description of the default.
    package var defaultValue: String
    /// `set`, `flag`, `environment`, `file`, `preset`, `policy`, `override` or `default`.
    package var source: String
    /// The flag, the variable or `FILE:LINE`; absent for a default.
    package var location: String?
    /// The machine that stored the value with `set --on`.
    package var author: OptionHistory.Author?
    /// Whether a running node follows a change of this option.
    package var live: Bool
    /// Whether the node uses another value until it restarts.
    package var restartPending: Bool = false
    /// That other value; absent if it is the default.
    package var runningValues: [String]?
    /// The help text; present for live options.
    package var help: String?
    /// Whether the option takes several values; present for live options.
    package var isList: Bool?

    init(_ option: NodeOption, _ setting: Setting?) {
        name = option.rawValue
        values = setting?.shownValues
        defaultValue = option.defaultDescription
        source = setting?.source.rawValue ?? "default"
        location = setting?.location
        live = option.isLive
        if live { (help, isList) = (option.help, option.isList) }
    }
}

/// The response of `set`, `unset` and `reload`.
package struct ConfigChangeModel: Codable, Hashable, Sendable {
    /// Whether a node is running. If not, the change applies at its next start.
    package var running: Bool
    /// The options that the node changed.
    package var applied: [String]
    /// All options whose values wait for a restart, including those of earlier changes.
    package var restartRequired: [String]
    /// Stored values that hide another value, and problems that the change did not cause.
    package var notes: [String]

    package init(
        running: Bool, applied: [NodeOption], restartRequired: [NodeOption], notes: [String]
    ) {
        self.running = running
        self.applied = applied.map(\.rawValue)
        self.restartRequired = restartRequired.map(\.rawValue)
        self.notes = notes
    }
}

/// The response of `config check`.
package struct ConfigCheckModel: Codable, Hashable, Sendable {
    package struct Problem: Codable, Hashable, Sendable {
        /// The file, the variable or the flag.
        package var path: String
        /// The 1-based line number in a file.
        package var line: Int?
        package var error: String
        package var fix: String
    }

    package var valid: Bool
    /// The files that were checked.
    package var files: [String]
    package var problems: [Problem]
    /// Files that are skipped, and stored values that hide another value.
    package var notes: [String]

    package init(files: [String], problems: [ConfigError], notes: [String]) {
        valid = problems.isEmpty
        self.files = files
        self.problems = problems.map {
            Problem(path: $0.path, line: $0.line, error: $0.message, fix: $0.fix)
        }
        self.notes = notes
    }
}

extension Setting {
    /// `nil` if the setting restores the default.
    var shownValues: [String]? { values.isEmpty && source == .override ? nil : redactedValues }
}
