import ArgumentParser
import Daemon
import Glibc
import LinuxIO
import NodeClient
import Operations
import ProcessSupport
import SupportReport

struct ReportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report", abstract: "Write one file to attach to a bug report.",
        discussion: """
            The file has versions, diagnostics, the configuration, the status, recent logs, and \
            this machine's addresses, routes and firewall rules. Secrets are removed. It also \
            works when the node is not running. Run it as root to collect everything.
            """)

    @Option(
        name: [.short, .customLong("output")],
        help: ArgumentHelp(
            "Create this file, or pass - for standard output. (default: edgevpn-report-TIME.txt)",
            valueName: "file"), completion: .file())
    var outputFile: String?
    @Flag(help: "Replace IP addresses, hardware addresses and names with labels.")
    var mask = false
    @OptionGroup var targets: TargetOptions
    @OptionGroup var node: ConfiguredNodeOptions
    @OptionGroup var output: OutputOptions

    private struct Answer: Codable {
        var file: String
        var masked: Bool
        var running: Bool
    }

    func run() async throws {
        if let fleet = try await targets.fleet(node.running) {
            let results = await fleet.map { try await SupportReport(remote: $0) }
            let reports = results.compactMap(\.result)
            if !reports.isEmpty { try save(SupportReport(combining: reports)) }
            for line in FleetText.failures(results) { printError("error: \(line)") }
            if reports.count < results.count { exitProgram(.operatingFailure) }
            return
        }
        let client = try node.client(timeout: .seconds(5))
        let isAnother = (try? await node.isAnotherNode(client)) == true
        try save(
            await SupportReport(
                client: isAnother ? nil : client,
                slowClient: node.client(timeout: Doctor.diagnosisTimeout), loader: node.loader))
    }

    private func save(_ report: SupportReport) throws {
        let bytes = Array(report.text(isMasked: mask).utf8)
        guard outputFile != "-" else {
            write(bytes: bytes, to: STDOUT_FILENO)
            return
        }
        let time = LogRecord(.info, "", at: SystemClock.wall()).time.prefix(19)
        let file = outputFile ?? "edgevpn-report-\(time.filter { $0 != ":" && $0 != "-" }).txt"
        try createFile(file, contents: bytes)
        try output.show(Answer(file: file, masked: mask, running: report.isNodeRunning)) {
            [
                "wrote \(file); read it before you share it",
                mask ? nil : "it contains addresses and names; pass --mask to replace them",
                report.isNodeRunning ? nil : "the node did not respond, so its status is missing",
            ].compactMap { $0 }.joined(separator: "\n")
        }
    }
}
