import Administration
import ArgumentParser
import Daemon
import NodeClient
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
        try output.show(report.findings) { DoctorText.text(report, .standardOutput) }
        if report.findings.contains(where: { $0.level == .problem }) {
            exitProgram(.operatingFailure)
        }
    }
}
