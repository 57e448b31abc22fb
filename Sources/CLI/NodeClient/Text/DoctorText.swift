import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// The output of `doctor`: the verdict, then the findings, most severe first.
package enum DoctorText {
    typealias Cell = TextLayout.Cell

    /// - Parameter isVerbose: also prints the passed checks, and the notes that ask for no action.
    package static func text(_ report: DoctorReport, isVerbose: Bool, _ layout: TextLayout)
        -> String
    {
        let verdict =
            switch report.verdict {
            case .healthy: "is healthy"
            case .starting: "is starting"
            case .waiting: "is waiting for other machines"
            case .problems(let count): "has \(counted(count, "problem"))"
            }
        // Operators read the size of the cluster after each change to it.
        let shown = report.findings.filter {
            isVerbose || $0.needsAttention || $0.has(.clusterHealthy)
        }
        let heading = "\(report.hostname) \(verdict)\(shown.isEmpty ? "" : ":")"
        let lines =
            layout.paragraph(Cell(heading))
            + layout.labeled(rows(shown.map { ("", $0) }), minimumWidth: "PROBLEM".count)
        return lines.joined(separator: "\n")
    }

    /// One row for each finding, after its prefix, and one for each step of its remedy.
    static func rows(_ findings: [(prefix: String, finding: Diagnostic)]) -> [(Cell, Cell)] {
        let marks: [(levels: [Diagnostic.Level], cell: Cell)] = [
            ([.outage, .problem], Cell("PROBLEM", .bad)), ([.waiting], Cell("waiting", .warning)),
            ([.starting], Cell("starting", .warning)), ([.note, .detail], Cell("note", .warning)),
            ([.good], Cell("ok", .good)),
        ]
        return marks.flatMap { levels, mark in
            findings.filter { levels.contains($0.finding.level) }.flatMap { prefix, finding in
                [(mark, Cell("\(prefix)\(finding.section): \(finding.text)"))]
                    + finding.remedy.instructions.map { (Cell(""), Cell($0)) }
            }
        }
    }
}
