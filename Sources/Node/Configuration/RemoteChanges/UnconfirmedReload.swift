import MeshBase

/// What another machine's `reload` has taken from the files, until that machine confirms it.
///
/// The files keep the new values, so a start needs this record to revert them.
package struct UnconfirmedReload: Codable, Hashable, Sendable {
    private struct Change: Codable, Hashable {
        let option: String
        /// Each is `nil` if no file sets the option.
        let before: [String]?
        let after: [String]?
    }

    private let author: OptionHistory.Author
    private var changes: [Change]

    /// Returns `nil` if the files have changed no option that a running node follows.
    package init?(by author: OptionHistory.Author, from old: ConfigSources, to new: ConfigSources) {
        let (before, after) = (old.reloadableValues, new.reloadableValues)
        self.author = author
        changes = NodeOption.allCases.filter { $0.isLive && before[$0] != after[$0] }
            .map { Change(option: $0.rawValue, before: before[$0], after: after[$0]) }
        if changes.isEmpty { return nil }
    }

    /// Restores the previous values of the options that have not been edited again.
    ///
    /// - Returns: the part that it has reverted, if any.
    package func revert(in sources: inout ConfigSources) -> UnconfirmedReload? {
        let current = sources.reloadableValues
        var reverted = self
        reverted.changes = []
        for change in changes {
            guard let option = NodeOption(rawValue: change.option), current[option] == change.after
            else { continue }
            for index in sources.files.indices { sources.files[index].remove(option) }
            sources.presets[option] = change.before.map {
                Setting(option: option, values: $0, source: .override, path: "reverted reload")
            }
            reverted.changes.append(change)
        }
        return reverted.changes.isEmpty ? nil : reverted
    }

    package var finding: Diagnostic {
        Diagnostic(
            .optionFallback,
            "\(author.label) did not confirm its reload, so this node ignores what the files have "
                + "changed in \(changes.map(\.option).joined(separator: ", "))",
            remedy: Remedy(.manual("correct the files")).then(.run(.reload, on: .thisMachine))
                .or(.run(.reload, on: .thisMachine), "if the changed value should work now"))
    }
}

extension ConfigSources {
    fileprivate var reloadableValues: [NodeOption: [String]] {
        var sources = ConfigSources(files: files)
        sources.presets = presets
        return sources.settings.mapValues(\.values)
    }
}
