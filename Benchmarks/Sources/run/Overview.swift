import Foundation

/// The first table of docs/reference/benchmarks.md, with one column per generated page.
enum Overview {
    private static let mark = "<!-- written by the benchmark -->\n"

    /// Each row's title, the metrics whose ratios it covers, and the candidate's column in a page.
    private static var rows: [(title: String, metrics: [Metric], column: Int)] {
        let kinds: [(String, [Metric])] = [
            ("TCP", [.forward, .reverse, .forwardFour, .reverseFour]),
            ("- per CPU second", [.forwardWork]),
        ]
        return [("ChaCha20-Poly1305", 0), ("AES-256-GCM", 1), ("null cipher", 3)].flatMap {
            cipher, column in kinds.map { ("\($0), \(cipher)", $1, column) }
        }
    }

    /// Rewrites the table between the document's two markers.
    static func update(_ document: URL, pages directory: URL) throws {
        let kinds = Machine.Kind.allCases.compactMap { kind -> (title: String, page: String)? in
            let page = Machine.text(directory.appendingPathComponent("\(kind).md").path)
            return page.isEmpty
                ? nil : ("[\(kind.rawValue)](\(directory.lastPathComponent)/\(kind).md)", page)
        }
        let table = markdown(
            ["Throughput relative to wireguard-go"] + kinds.map(\.title),
            rows.map { row in
                [row.title] + kinds.map { span(of: row.metrics, column: row.column, in: $0.page) }
            })
        let parts = Machine.text(document.path).components(separatedBy: mark)
        try [parts[0], "\n" + table + "\n", parts.dropFirst(2).joined()].joined(separator: mark)
            .write(to: document, atomically: true, encoding: .utf8)
    }

    /// The smallest and the largest ratio to wireguard-go in the first table of a page.
    private static func span(of metrics: [Metric], column: Int, in page: String) -> String {
        let table = page.split(separator: "\n").drop { !$0.hasPrefix("|") }.prefix {
            $0.hasPrefix("|")
        }
        let ratios = table.compactMap { line -> Double? in
            let cells = line.split(separator: "|").map { $0.trimmingCharacters(in: .whitespaces) }
            guard cells.count > 4, metrics.map(\.label).contains(cells[0]),
                let ours = Double(cells[1 + column]), let theirs = Double(cells[3])
            else { return nil }
            return ours / theirs
        }
        guard let least = ratios.min(), let most = ratios.max() else { return "-" }
        return String(format: "%.1f to %.1f", least, most)
    }
}

/// Formats a Markdown table with all columns but the first right-aligned.
func markdown(_ titles: [String], _ rows: [[String]]) -> String {
    let line = { (cells: [String]) in "| " + cells.joined(separator: " | ") + " |\n" }
    let rule = "|---|" + String(repeating: "---:|", count: titles.count - 1) + "\n"
    return line(titles) + rule + rows.map(line).joined()
}
