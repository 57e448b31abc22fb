import Administration
import ArgumentParser
import Daemon
import Operations
import ProcessSupport

/// Prints the diagnosis of this machine and its node.
struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Diagnose problems with this machine and its node, and suggest fixes.",
        discussion:
            "Problems are listed first. Suggested commands appear between backticks, ready to "
            + "paste. With --json, each finding has a stable code. Exits with status 1 if there "
            + "is a problem, for example if the node is not running.")

    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let client = try node.client(timeout: .seconds(3))
        var report = await Doctor.report(
            client: client, slowClient: try node.client(timeout: Doctor.diagnosisTimeout))
        report.findings += await AdminKeyStore.current.findings(for: client)
        let problems = report.findings.count { $0.level == .problem }
        try output.show(report.findings, isProse: true) {
            let verdict = problems == 0 ? "is healthy" : "has \(counted(problems, "problem"))"
            return (["\(report.hostname) \(verdict):"] + report.findings.map(line))
                .joined(separator: "\n")
        }
        if problems > 0 { exitProgram(.operatingFailure) }
    }

    private func line(_ finding: DoctorFinding) -> String {
        let mark =
            switch finding.level {
            case .good: "ok     "
            case .note: "note   "
            case .problem: "PROBLEM"
            }
        return "\(mark)  \(finding.section): \(finding.text)"
            + (finding.fix.map { "\n         \($0)" } ?? "")
    }
}
