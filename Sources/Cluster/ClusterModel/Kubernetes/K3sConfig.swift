import MeshBase

/// The entries of one or more K3s configuration files, in the order in which K3s reads them.
///
/// The merge rules are those of K3s' pkg/configfilearg/parser.go: a later entry replaces an earlier
/// one, even within a file, unless its key ends in `+`.
package struct K3sConfig: Sendable {
    private var entries: [(key: String, appends: Bool, items: [String])] = []

    /// Keys that accept several values, including as one comma-separated string.
    private static let listKeys: Set<String> = [
        "cluster-cidr", "service-cidr", "cluster-dns", "disable",
    ]

    package init(merging files: [K3sConfig] = []) {
        entries = files.flatMap(\.entries)
    }

    /// - Parameter items: one for a scalar. None, as in `disable: []`, clears the earlier values.
    package init(key written: String, items: [String]) {
        let appends = written.hasSuffix("+")
        let key = appends ? String(written.dropLast()) : written
        let parts = items.flatMap {
            Self.listKeys.contains(key) ? $0.split(separator: ",") : [$0[...]]
        }
        entries = [(key, appends, parts.map { String($0.trimmed) }.filter { !$0.isEmpty })]
    }

    /// Includes the keys that have no value.
    var keys: Set<String> { Set(entries.map(\.key)) }

    /// The items that K3s reads for a key, or `nil` if there are none.
    package subscript(key: String) -> [String]? {
        var items: [String] = []
        for entry in entries where entry.key == key {
            let known = entry.appends ? items : []
            items = known + entry.items.filter { !known.contains($0) }
        }
        return items.isEmpty ? nil : items
    }

    /// Whether a Boolean flag is on, in any spelling of Go's `strconv.ParseBool`.
    func isOn(_ key: String) -> Bool {
        ["1", "t", "true"].contains(self[key]?.last?.lowercased())
    }
}
