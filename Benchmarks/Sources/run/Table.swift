import Foundation

/// A result of a benchmark. Its name selects the region of the documentation that shows it.
struct Table {
    let name: String
    private(set) var titles: [String]
    var rows: [[String]]
    /// A remark about this run, which follows the table.
    var note: String = ""

    init(_ name: String, _ titles: [String], _ rows: [[String]]) {
        self.name = name
        self.titles = titles
        self.rows = rows
    }

    /// Reads the table that ``text`` wrote. Returns `nil` if `text` has none.
    init?(_ name: String, text: Substring) {
        let lines = text.split(separator: "\n").filter { $0.hasPrefix("|") }.map { line in
            line.dropFirst().dropLast().components(separatedBy: "|")
                .map { $0.trimmingCharacters(in: .whitespaces) }
        }
        guard let titles = lines.first, lines.allSatisfy({ $0.count == titles.count }) else {
            return nil
        }
        self.init(name, titles, Array(lines.dropFirst(2)))
    }

    var text: String { markdown(titles, rows) + (note.isEmpty ? "" : "\n\(note)\n") }

    /// Returns a column's cells in the rows whose label, or its part after a colon, starts with `prefix`.
    func cells(in column: String, ofRows prefix: String) -> [String] {
        guard let index = titles.firstIndex(of: column) else { return [] }
        return rows.filter { $0[0].hasPrefix(prefix) || $0[0].contains(": \(prefix)") }
            .map { $0[index] }
    }

    func removingColumns(about subject: String) -> Table {
        let kept = titles.indices.filter { !titles[$0].contains(subject) }
        var table = self
        table.titles = kept.map { titles[$0] }
        table.rows = rows.map { row in kept.map { row[$0] } }
        return table
    }
}

/// Formats a table. Columns that hold figures are aligned to the right.
func markdown(_ titles: [String], _ rows: [[String]]) -> String {
    let line = { (cells: [String]) in "| " + cells.joined(separator: " | ") + " |\n" }
    let rules = titles.indices.map { column in
        let isText = column == 0 || !rows.contains { $0[column].first?.isNumber == true }
        return isText ? "---|" : "---:|"
    }
    return line(titles) + "|" + rules.joined() + "\n" + rows.map(line).joined()
}

/// Unlike `print`, this is not buffered when the output is a file.
func report(_ text: String) {
    FileHandle.standardOutput.write(Data((text + "\n").utf8))
}
