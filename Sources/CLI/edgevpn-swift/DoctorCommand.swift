import Administration
import ArgumentParser
import Daemon
import MeshBase
import NodeClient
import Operations
import ProcessSupport

/// Prints the diagnosis of this machine and its node.
struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Diagnose problems with this machine and its node, and suggest fixes.",
        discussion:
            "Reports whether this machine is healthy, starting, waiting for other machines, or has "
            + "problems. Each line below a finding is one way to fix it, the likeliest first. With "
            + "--json, each finding has a stable code. Exits with status 1 if there is a problem, "
            + "or if the node is still starting.")

    @Flag(name: .shortAndLong, help: "Also print the passed checks, and notes that need no action.")
    var verbose: Bool = false

    @OptionGroup var targets: TargetOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let fleet = try await targets.fleet(node)
        if let fleet, fleet.single == nil {
            return try output.show(
                fleet: await fleet.map { try await $0.ask(RunDoctor()).findings }
            ) {
                !Verdict($0).isFailure
            } text: {
                FleetText.doctor($0, isVerbose: verbose, .standardOutput)
            }
        }
        let report =
            if let remote = fleet?.single { try await remote.ask(RunDoctor()) } else {
                try await localReport()
            }
        try output.show(report.findings) {
            DoctorText.text(report, isVerbose: verbose, .standardOutput)
        }
        if report.verdict.isFailure { exitProgram(.operatingFailure) }
    }

    private func localReport() async throws -> DoctorReport {
        let client = try node.client(timeout: .seconds(3))
        var report = await Doctor.report(
            client: client, slowClient: try node.client(timeout: Doctor.diagnosisTimeout))
        report.findings += await AdminKeyStore.current.findings(for: client)
        return report
    }
}
