import MeshBase

/// Merges the output of one command in many meshes.
package enum MeshSummary {
    /// A line of one mesh's output. A machine or a key has another short ID in each mesh.
    private struct Line {
        let mesh: String
        /// Without the IDs that follow a name in parentheses.
        let text: String
        /// The same with a placeholder for each remaining ID.
        let pattern: String
        let ids: [String]
    }

    /// Shows each line once, under the meshes that have it.
    package static func lines(of results: [MeshResult]) -> [String] {
        var order: [String] = []
        var variants: [String: [Line]] = [:]
        for result in results {
            for line in result.output.map({ parse($0, of: result.mesh) }) {
                if variants[line.pattern] == nil { order.append(line.pattern) }
                variants[line.pattern, default: []].append(line)
            }
        }
        let groups: [[String]: [[Line]]] = Dictionary(
            grouping: order.compactMap { variants[$0] }, by: meshes)
        return groups.sorted { ($1.key.count, $0.key.joined()) < ($0.key.count, $1.key.joined()) }
            .flatMap { (names: [String], lines: [[Line]]) -> [String] in
                let isAll = names.count == results.count && names.count > 3
                return ["in \(isAll ? "\(names.count) meshes" : names.joined(separator: ", ")):"]
                    + lines.flatMap(merge).map { "  \($0)".printable }
            }
    }

    private static func meshes(of lines: [Line]) -> [String] {
        lines.reduce(into: []) { if $0.last != $1.mesh { $0.append($1.mesh) } }
    }

    /// If the IDs differ, a second line lists them.
    private static func merge(_ lines: [Line]) -> [String] {
        guard Set(lines.map(\.text)).count > 1 else { return [lines[0].text] }
        let values = lines.map { "\($0.ids.joined(separator: ", ")) in \($0.mesh)" }
        return [lines[0].pattern, "  ID: \(values.joined(separator: "; "))"]
    }

    private static func parse(_ line: String, of mesh: String) -> Line {
        var (text, pattern, ids): (String, String, [String]) = ("", "", [])
        for word in line.drop(while: { $0 == " " })
            .split(separator: " ", omittingEmptySubsequences: false)
        {
            let digits = word.drop { $0 == "(" }.prefix { $0.isLetter || $0.isNumber || $0 == "-" }
            let (before, after) = (word[..<digits.startIndex], word[digits.endIndex...])
            let space = text.isEmpty ? "" : " "
            let isID = digits.count == 8 && digits.allSatisfy(\.isHexDigit)
            if isID, before == "(", after.hasPrefix(")") {
                text += after.dropFirst()
                pattern += after.dropFirst()
                continue
            }
            text += "\(space)\(word)"
            pattern += isID ? "\(space)\(before)ID\(after)" : "\(space)\(word)"
            if isID { ids.append(String(digits)) }
        }
        return Line(mesh: mesh, text: text, pattern: pattern, ids: ids)
    }
}
