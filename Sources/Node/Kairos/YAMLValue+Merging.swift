import Configuration
import MeshBase
import YAML

extension YAMLValue {
    /// Merges a later file's value over this one, following kairos-sdk's `DeepMerge`. Mappings
    /// merge key by key, lists of mappings are concatenated, other lists gain their missing items,
    /// and the later string wins. A null value clears the earlier one.
    func merged(with later: YAMLValue, key: String) throws(ConfigError) -> YAMLValue {
        switch (content, later.content) {
        case (.null, _), (_, .null), (.text, .text): return later
        case (.mapping(var entries), .mapping(let others)):
            for other in others {
                if let index = entries.firstIndex(where: { $0.key == other.key }) {
                    let value = try entries[index].value.merged(with: other.value, key: other.key)
                    entries[index] = YAMLEntry(
                        key: other.key, location: other.location, value: value)
                } else {
                    entries.append(other)
                }
            }
            return YAMLValue(content: .mapping(entries), location: later.location)
        case (.list(let items), .list(let others)):
            var result = items
            if case .mapping = items.first?.content {
                result += others
            } else {
                for other in others where !result.contains(where: { $0.content == other.content }) {
                    result.append(other)
                }
            }
            return YAMLValue(content: .list(result), location: later.location)
        case (.text, _), (.list, _), (.mapping, _):
            throw later.location.problem(
                "\(key) is \(later.kind) here, but \(kind) in \(location.file)",
                fix: "use the same type in both files")
        }
    }
}
