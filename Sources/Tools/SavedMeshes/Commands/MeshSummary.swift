import MeshBase

/// Merges the output of one command in many meshes.
package enum MeshSummary {
    /// Shows each line once, under the meshes that have it.
    package static func lines(of results: [MeshResult]) -> [String] {
        var order: [String] = []
        var meshes: [String: [String]] = [:]
        for result in results {
            for line in result.output.map(normalized) where meshes[line]?.last != result.mesh {
                if meshes[line] == nil { order.append(line) }
                meshes[line, default: []].append(result.mesh)
            }
        }
        return Dictionary(grouping: order) { meshes[$0] ?? [] }
            .sorted { ($1.key.count, $0.key.joined()) < ($0.key.count, $1.key.joined()) }
            .flatMap { names, lines in
                let isAll = names.count == results.count && names.count > 3
                return ["in \(isAll ? "\(names.count) meshes" : names.joined(separator: ", ")):"]
                    + lines.map { "  \($0)".printable }
            }
    }

    /// Omits short IDs, because a machine or a key has another one in each mesh.
    private static func normalized(_ line: String) -> String {
        let words = line.drop { $0 == " " }.split(separator: " ", omittingEmptySubsequences: false)
            .map { word in
                let digits = word.drop { $0 == "(" }.prefix {
                    $0.isLetter || $0.isNumber || $0 == "-"
                }
                guard digits.count == 8, digits.allSatisfy(\.isHexDigit) else {
                    return String(word)
                }
                return "\(word[..<digits.startIndex])...\(word[digits.endIndex...])"
            }
        return words.joined(separator: " ").replacing(" (...)", with: "")
    }
}
