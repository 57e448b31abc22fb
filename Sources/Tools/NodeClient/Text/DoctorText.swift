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
                    + (finding.fix.map { [(Cell(""), Cell($0))] } ?? [])
            }
        }
        let lines =
            layout.paragraph(Cell("\(report.hostname) \(verdict):"))
            + layout.labeled(rows, minimumWidth: "PROBLEM".count)
        return lines.joined(separator: "\n")
    }
}
