import Foundation
import Testing

@Suite("Documented bounds") struct BoundsTests {
    private struct Row: CustomTestStringConvertible {
        let what: String
        let bound: Int
        let file: String
        let constant: String

        var testDescription: String { what }
    }

    private static var rows: [Row] {
        get throws {
            try SourceTree.text("docs/development/protocols/bounds.md").split(separator: "\n")
                .compactMap {
                    line in
                    let cells = line.split(separator: "|").map {
                        $0.trimmingCharacters(in: .whitespaces)
                    }
                    guard cells.count == 4, let bound = Int(cells[1]) else { return nil }
                    let location = cells[2].trimmingCharacters(in: ["`"]).components(
                        separatedBy: ": ")
                    try #require(location.count == 2, "\(line)")
                    return Row(
                        what: cells[0], bound: bound, file: location[0], constant: location[1])
                }
        }
    }

    @Test("The numbers in bounds.md match the constants in the code")
    func documentedBoundsMatchCode() throws {
        let rows = try Self.rows
        #expect(rows.count > 30)
        let files = SourceTree.files(in: "Sources", suffixes: [".swift"])
        for row in rows {
            let found = files.filter { $0.hasSuffix("/\(row.file).swift") }
            let declaration = try Regex(#"static let \#(row.constant)(: \w+)? = ([^/]+)"#)
            let values = try found.flatMap { try SourceTree.code($0) }.compactMap { line in
                try declaration.firstMatch(in: line)?[2].substring.map(String.init)
            }
            #expect(values.compactMap(Self.value).contains(row.bound), "\(row): \(values)")
        }
    }

    /// Evaluates an integer literal, or the shift or product of two.
    private static func value(_ text: String) -> Int? {
        let words = text.replacing("_", with: "").split(separator: " ")
        let numbers = words.compactMap { Int($0) }
        if words.count == 1 { return numbers.first }
        guard words.count == 3, numbers.count == 2 else { return nil }
        return words[1] == "<<" ? numbers[0] << numbers[1] : numbers[0] * numbers[1]
    }
}
