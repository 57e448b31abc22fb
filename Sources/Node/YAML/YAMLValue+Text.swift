import MeshBase

extension YAMLValue {
    /// The value in block style, with one scalar per line and without comments or aliases.
    package var blockText: String { blockLines.map { $0 + "\n" }.joined() }

    fileprivate var blockLines: [String] {
        switch content {
        case .null: return ["null"]
        case .text(let text):
            // An unquoted scalar stays unquoted, because it may be a number or a Boolean.
            return [isPlain && !text.contains(where: \.isNewline) ? text : text.yamlQuoted]
        case .list(let items):
            guard !items.isEmpty else { return ["[]"] }
            return items.flatMap { item in
                item.blockLines.enumerated().map { ($0.offset == 0 ? "- " : "  ") + $0.element }
            }
        case .mapping(let entries): return entries.isEmpty ? ["{}"] : entries.flatMap(\.blockLines)
        }
    }
}

extension YAMLEntry {
    fileprivate var blockLines: [String] {
        let isWord = key.allSatisfy { $0.isLetter || $0.isNumber || "-_+./".contains($0) }
        let head = (isWord && !key.isEmpty ? key : key.yamlQuoted) + ":"
        switch value.content {
        case .null: return [head]
        case .text, .list([]), .mapping([]): return value.blockLines.map { "\(head) \($0)" }
        case .list: return [head] + value.blockLines
        case .mapping: return [head] + value.blockLines.map { "  " + $0 }
        }
    }
}

extension [YAMLEntry] {
    /// A document with these entries, as in ``YAMLValue/blockText``; empty if there are none.
    package var blockText: String { flatMap(\.blockLines).map { $0 + "\n" }.joined() }
}
