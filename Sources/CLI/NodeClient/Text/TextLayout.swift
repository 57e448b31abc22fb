import Glibc
import MeshNode
import ProcessSupport

/// Lays out the text of `status`, `peers` and `doctor`. Every value passes through ``Cell``, which
/// escapes it, so text from other members cannot control the terminal.
package struct TextLayout: Sendable {
    /// The raw value is the SGR parameter (ECMA-48).
    enum Tone: Int {
        case good = 32
        case warning = 33
        case bad = 31
        case faint = 2
    }

    struct Cell {
        let text: String
        let tone: Tone?

        init(_ text: String, _ tone: Tone? = nil) {
            self.text = text.printable
            self.tone = tone
        }
    }

    /// Whether to fit the text into 80 columns. For a pipe, each item stays on one line.
    let wraps: Bool
    let hasColor: Bool

    /// - Parameter environment: a non-empty `NO_COLOR`, or `TERM=dumb`, turns color off.
    package init(isTerminal: Bool, environment: [String: String] = [:]) {
        wraps = isTerminal
        hasColor =
            isTerminal && environment["NO_COLOR", default: ""].isEmpty
            && environment["TERM", default: "dumb"] != "dumb"
    }

    package static var standardOutput: TextLayout {
        TextLayout(
            isTerminal: isatty(STDOUT_FILENO) == 1, environment: ProcessInput.current.environment)
    }

    func paragraph(_ cell: Cell, indent: Int = 0) -> [String] {
        let lines = wraps ? cell.text.folded(to: wrapWidth - indent, indent: 0) : [cell.text]
        return lines.map { spaces(indent) + paint($0, cell.tone) }
    }

    /// Returns each text after its label, with all texts starting in the same column.
    func labeled(_ rows: [(label: Cell, text: Cell)], minimumWidth: Int = 0) -> [String] {
        let column = max(minimumWidth, rows.map(\.label.text.count).max() ?? 0) + 2
        return rows.flatMap { label, text in
            let lines = paragraph(text, indent: column)
            let first = padded(label, to: column) + (lines.first ?? "").drop { $0 == " " }
            return [first] + lines.dropFirst()
        }
    }

    /// Returns the lines of the header and of each row.
    ///
    /// - Parameter flexible: the column that gives way if the table is too wide. A row continues on
    ///   a second line after a cell that does not fit there, so that no name is truncated.
    func table(_ header: [String], _ rows: [[Cell]], flexible: Int) -> [[String]] {
        let all = [header.map { Cell($0, .faint) }] + rows
        var widths = header.indices.map { column in all.map { $0[column].text.count }.max() ?? 0 }
        let room = wrapWidth - (widths.reduce(0, +) - widths[flexible]) - 2 * (widths.count - 1)
        if wraps {
            let fitting = all.map { $0[flexible].text.count }.filter { $0 <= room }
            widths[flexible] = max(fitting.max() ?? 0, header[flexible].count)
        }
        return all.map { row in
            var lines: [String] = []
            var line = ""
            var end = 0
            for (index, (cell, width)) in zip(row, widths).enumerated() {
                end += width + 2
                if cell.text.count > width {
                    lines.append(line + padded(cell, to: 0))
                    line = spaces(end)
                } else {
                    line += padded(cell, to: index == row.count - 1 ? 0 : width + 2)
                }
            }
            return lines + [line]
        }
    }

    private func padded(_ cell: Cell, to width: Int) -> String {
        paint(cell.text, cell.tone) + spaces(width - cell.text.count)
    }

    private func paint(_ text: String, _ tone: Tone?) -> String {
        guard hasColor, let tone else { return text }
        return "\u{1B}[\(tone.rawValue)m\(text)\u{1B}[0m"
    }

    private func spaces(_ count: Int) -> String { String(repeating: " ", count: max(0, count)) }
}
