import MeshBase

/// What `set` and `unset` request. Removals are applied first.
package struct OptionChange: Codable, Hashable, Sendable {
    /// The new values by option name. A list is replaced as a whole.
    package var set: [String: [String]]?
    /// The options whose stored values are removed.
    package var unset: [String]?
    /// Whether to remove every stored value.
    package var unsetAll: Bool?
    /// Values to add to the lists that are in effect, and values to remove from them.
    package var add: [String: [String]]?
    package var remove: [String: [String]]?

    package init(set: [String: [String]]? = nil, unset: [String]? = nil, unsetAll: Bool? = nil) {
        self.set = set
        self.unset = unset
        self.unsetAll = unsetAll
    }

    /// The names of the options that the change specifies.
    package var names: [String] {
        [self.set, add, remove].flatMap { ($0 ?? [:]).keys } + (unset ?? [])
    }

    package var options: [NodeOption] {
        let named = Set(names.compactMap(NodeOption.init(rawValue:)))
        return NodeOption.allCases.filter { unsetAll == true || named.contains($0) }
    }

    /// Describes the stored values that new ones replace, in case the operator meant to add them.
    package func replacedValues(of old: ResolvedOptions) -> [String] {
        options.filter { $0.isList && old.settings[$0]?.source == .set }.compactMap { option in
            guard let new = self.set?[option.rawValue], !option.isEmptyList(new),
                !new.allSatisfy(old[option].contains)
            else { return nil }
            let lost = old[option].filter { !new.contains($0) }
            guard !lost.isEmpty else { return nil }
            return
                "\(option.rawValue) no longer has \(lost.joined(separator: ", ")); to extend a list, use `set --add`"
        }
    }

    /// Returns the same change with whole lists instead of ``add`` and ``remove``.
    package func expanded(from current: [NodeOption: Setting]) throws(ConfigErrors) -> OptionChange
    {
        var lists = self.set ?? [:]
        for name in Set([add, remove].flatMap { ($0 ?? [:]).keys }).sorted() {
            guard let option = NodeOption(rawValue: name), option.isList else {
                throw ConfigErrors([
                    ConfigError(
                        path: "set", message: "\(quoted(name)) is not a list",
                        fix: "set it without --add and --remove")
                ])
            }
            let old =
                lists[name] ?? current[option]?.values
                ?? (option == .dnsClient ? ["containers"] : [])
            let new = try option.editing(
                old, adding: add?[name] ?? [], removing: remove?[name] ?? [])
            // Storing an unchanged list would hide later changes to the files and the policy.
            if new != old { lists[name] = new }
        }
        return OptionChange(set: lists, unset: unset, unsetAll: unsetAll)
    }
}

extension NodeOption {
    /// Compares values by their effect, because `192.0.2.1` and `192.0.2.1/32` are the same.
    fileprivate func editing(_ values: [String], adding added: [String], removing removed: [String])
        throws(ConfigErrors) -> [String]
    {
        func effect(_ value: String) -> DaemonOptions { DaemonOptions(self, [value]) }
        let present = values.filter { !["off", "none"].contains($0) }
        let known = Set(present.map(effect))
        if let missing = removed.first(where: { !known.contains(effect($0)) }) {
            throw ConfigErrors([
                ConfigError(
                    path: "set \(flag)", message: "the list does not contain \(quoted(missing))",
                    fix: "`edgevpn-swift config show` lists its values")
            ])
        }
        var excluded = Set(removed.map(effect))
        // An invalid value stays in the list, so that resolving reports it.
        return (present + added).filter { !accepts($0) || excluded.insert(effect($0)).inserted }
    }
}
