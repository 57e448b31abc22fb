import Operations
import ProcessSupport

/// The output of `doctor`: the verdict, then problems, notes and passed checks.
package enum DoctorText {
    private typealias Cell = TextLayout.Cell

    package static func text(_ report: DoctorReport, _ layout: TextLayout) -> String {
        let problems = report.findings.count { $0.level == .problem }
        let verdict = problems == 0 ? "is healthy" : "has \(counted(problems, "problem"))"
        let marks: [(level: DoctorFinding.Level, cell: Cell)] = [
            (.problem, Cell("PROBLEM", .bad)), (.note, Cell("note", .warning)),
            (.good, Cell("ok", .good)),
        ]
        let rows = marks.flatMap { level, mark in
            report.findings.filter { $0.level == level }.flatMap { finding in
                [(mark, Cell("\(finding.section): \(finding.text)"))]
                    + (finding.fix.map { paragraphs(of: $0, layout) } ?? []).map {
                        (Cell(""), Cell($0))
                    }
            }
        }
        let lines =
            layout.paragraph(Cell("\(report.hostname) \(verdict):"))
            + layout.labeled(rows, minimumWidth: "PROBLEM".count)
        return lines.joined(separator: "\n")
    }

    /// On a terminal, each alternative of a fix starts a line.
    private static func paragraphs(of fix: String, _ layout: TextLayout) -> [String] {
        guard layout.wraps else { return [fix] }
        return fix.split(separator: "; ").reduce(into: []) { lines, clause in
            if lines.isEmpty || clause.hasPrefix("if ") || clause.hasPrefix("otherwise, ") {
                lines.append(String(clause))
            } else {
                lines[lines.count - 1] += "; \(clause)"
            }
        }
    }
}
