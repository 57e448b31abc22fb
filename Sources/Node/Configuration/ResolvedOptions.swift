import ClusterModel
import MeshBase

/// Valid options, together with the settings that they were resolved from.
package struct ResolvedOptions: Sendable {
    package let options: DaemonOptions
    /// The highest-precedence setting of each option that is set.
    package let settings: [NodeOption: Setting]
    private let defaults: DaemonOptions
    private let datastores: [DatastoreKind]

    /// Merges the sources over the defaults and validates the result.
    ///
    /// - Parameter machineHostname: its first label is the default hostname, with characters that
    ///   are invalid in a DNS label replaced.
    /// - Parameter datastores: the supported cluster types.
    /// - Throws: all errors from all sources.
    package init(
        _ sources: ConfigSources, machineHostname: String, datastores: [DatastoreKind]
    ) throws(ConfigErrors) {
        var problems: [ConfigError] = []
        let settings = sources.settings(&problems)
        let defaults = DaemonOptions(hostname: DaemonOptions.defaultHostname(machineHostname))
        try self.init(settings, over: defaults, datastores, problems: problems)
    }

    private init(
        _ settings: [NodeOption: Setting], over defaults: DaemonOptions,
        _ datastores: [DatastoreKind], problems: [ConfigError] = []
    ) throws(ConfigErrors) {
        var problems = problems
        var options = defaults
        for option in NodeOption.allCases {
            guard let setting = settings[option] else { continue }
            problems += option.apply(setting, &options, datastores)
        }
        problems += OptionConflicts(options, settings, datastores).problems
        guard problems.isEmpty else { throw ConfigErrors(problems) }
        self.options = options
        self.settings = settings
        self.defaults = defaults
        self.datastores = datastores
    }

    /// Resolves other sources for the same machine.
    func resolving(_ sources: ConfigSources) throws(ConfigErrors) -> ResolvedOptions {
        try ResolvedOptions(sources.settings, over: defaults, datastores)
    }

    /// The values of an option; none for its default.
    package subscript(option: NodeOption) -> [String] { settings[option]?.values ?? [] }

    /// The options whose values differ from those in `other`. Spelling and origin do not count.
    package func differences(from other: ResolvedOptions) -> [NodeOption] {
        NodeOption.allCases.filter { !isSame(settings[$0], other.settings[$0]) }
    }

    /// Returns the options that a node which runs with these has after following `desired` without
    /// a restart.
    ///
    /// A live value that is valid only together with a value that needs a restart also waits for
    /// the restart.
    ///
    /// - Parameter held: a live option that this node cannot change now.
    package func following(_ desired: ResolvedOptions, except held: NodeOption? = nil)
        -> ResolvedOptions
    {
        let changed = differences(from: desired).filter { $0.isLive && $0 != held }
        if let all = taking(changed, from: desired) { return all }
        // A second pass takes the values that depend on a later one.
        return (changed + changed).reduce(self) { $0.taking([$1], from: desired) ?? $0 }
    }

    private func taking(_ options: [NodeOption], from other: ResolvedOptions) -> ResolvedOptions? {
        var merged = settings
        for option in NodeOption.allCases
        where options.contains(option) || isSame(settings[option], other.settings[option]) {
            merged[option] = other.settings[option]
        }
        return try? ResolvedOptions(merged, over: defaults, datastores)
    }

    /// Describes each stored value that hides a different value from another source or that has no
    /// effect.
    package func notes(on sources: ConfigSources) -> [String] {
        var others = sources
        others.stored = StoredOptions()
        let hidden = others.settings
        let overrides = NodeOption.allCases.compactMap { option -> String? in
            guard let stored = settings[option], stored.source == .set, let other = hidden[option],
                !isSame(stored, other)
            else { return nil }
            return "`set \(option.flag)` (\(stored.summary)) overrides \(other.location) "
                + "(\(other.summary)); to use that value, run "
                + "`edgevpn-swift unset \(option.rawValue)`"
        }
        return overrides
            + sources.stored.ignoredNames.map {
                "ignoring the stored option \(quoted($0)), which this release cannot set; "
                    + "remove it with `edgevpn-swift unset NAME`"
            }
    }

    private func isSame(_ first: Setting?, _ second: Setting?) -> Bool {
        func effect(of setting: Setting?) -> DaemonOptions? {
            var options = defaults
            guard let setting else { return options }
            return setting.option.apply(setting, &options, datastores).isEmpty ? options : nil
        }
        return first?.values == second?.values || effect(of: first) == effect(of: second)
    }
}
