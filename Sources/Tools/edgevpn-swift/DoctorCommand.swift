import ArgumentParser
import HTTPAPI
import Operations
import ProcessSupport

/// Diagnoses this machine and its node. Each section is in its own file.
struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Diagnose problems with this machine and its node, and suggest fixes.",
        discussion:
            "Problems are listed first. Suggested commands appear between backticks, ready to "
            + "paste. Exits with status 1 if there is a problem, for example if the node is "
            + "not running.")

    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    /// In display order.
    private static let sections: [any DoctorSection] = [
        PathsSection(), RoutesSection(), ExitSection(), PodsSection(), GuestsSection(),
        ProxySection(), ExposedSection(), PacketsSection(), DNSSection(), DHTSection(),
        ClusterSection(), EtcdSection(),
    ]

    func run() async throws {
        let client = try node.client(timeout: .seconds(3))
        var findings: [DoctorFinding] = []
        var hostname = machineHostname()
        var isThere = false
        // Sections in which the host contradicts what the node intends.
        var broken: Set<String> = []
        do throws(APIClientError) {
            let status = try await client.ask(ShowStatus())
            let host = status.host ?? []
            isThere = true
            hostname = status.node.hostname
            findings = (status.node.warnings ?? []).filter { !host.map(\.warning).contains($0) }
                .map { DoctorFinding(section: "node", level: .problem, text: $0) }
            findings += host.map {
                DoctorFinding(
                    section: $0.subject, level: $0.isProblem ? .problem : .note, text: $0.text,
                    fix: $0.fix)
            }
            broken = Set(host.filter(\.isProblem).map(\.subject))
        } catch {
            let (text, fix) = error.words
            findings = [DoctorFinding(section: "node", level: .problem, text: text, fix: fix)]
        }
        for section in DoctorCommand.sections {
            findings += await section.examine(isThere ? client : nil).filter {
                $0.level != .good || !broken.contains($0.section)
            }
        }
        let problems = findings.filter { $0.level == .problem }
        findings = problems + findings.filter { $0.level != .problem }
        try output.show(findings, isProse: true) {
            let verdict =
                problems.isEmpty
                ? "\(hostname) is healthy" : "\(hostname) has \(counted(problems.count, "problem"))"
            return (["\(verdict):"] + findings.map(\.line)).joined(separator: "\n")
        }
        if !problems.isEmpty { exitProgram(.operatingFailure) }
    }
}

/// A group of related checks.
protocol DoctorSection: Sendable {
    /// - Parameter client: `nil` if the node is unreachable.
    func examine(_ client: APIClient?) async -> [DoctorFinding]
}

/// The result of a check, with an optional fix.
struct DoctorFinding: Encodable, Sendable {
    enum Level: String, Encodable, Sendable {
        case good, note, problem
    }

    var section: String
    var level: Level
    var text: String
    var fix: String?

    var line: String {
        let mark =
            switch level {
            case .good: "ok     "
            case .note: "note   "
            case .problem: "PROBLEM"
            }
        return "\(mark)  \(section): \(text)" + (fix.map { "\n         \($0)" } ?? "")
    }
}
