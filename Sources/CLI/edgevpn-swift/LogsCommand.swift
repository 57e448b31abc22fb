import JSONCoding
import ArgumentParser
import Glibc
import HTTPAPI
import MeshNode
import NodeClient
import Operations
import ProcessSupport

struct LogsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logs", abstract: "Print a node's recent log messages.",
        discussion:
            "A node keeps its last 1,000 messages and 250 warnings in memory. With --json, each "
            + "line is one object.")

    @Flag(name: [.long, .short], help: "Keep printing new messages until interrupted.")
    var follow = false
    @OptionGroup var targets: TargetOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    private struct Line: Encodable {
        let machine: String?
        let time: String
        let level: String
        let message: String
    }

    func run() async throws {
        if let fleet = try await targets.fleet(node) { return try await run(on: fleet) }
        var last: UInt64 = 0
        repeat {
            let log = try await node.ask(ListLogs(after: last))
            last = log.last
            try print(log.records.map { (nil, $0) })
        } while try await waitForMore()
    }

    private func run(on fleet: Fleet) async throws {
        var positions: [String?: UInt64] = [:]
        var failures: [String] = []
        repeat {
            let results = await fleet.map { [positions] in
                try await $0.ask(ListLogs(after: positions[$0.machine] ?? 0))
            }
            var records: [(machine: String?, record: LogRecord)] = []
            for machine in results {
                guard let log = machine.result else { continue }
                positions[machine.id] = log.last
                records += log.records.map { (machine.hostname, $0) }
            }
            try print(records.sorted { $0.record.time < $1.record.time })
            let current = FleetText.failures(results)
            for line in current where !failures.contains(line) { printError("error: \(line)") }
            failures = current
        } while try await waitForMore()
        if !failures.isEmpty { exitProgram(.operatingFailure) }
    }

    private func waitForMore() async throws -> Bool {
        if follow { try await Task.sleep(for: .seconds(1)) }
        return follow
    }

    private func print(_ records: [(machine: String?, record: LogRecord)]) throws {
        for (machine, record) in records {
            let line = Line(
                machine: machine, time: record.time, level: "\(record.level)",
                message: record.message)
            let text = [record.time, machine, record.line(in: .text)].compactMap { $0 }.joined(
                separator: " "
            ).printable
            write(
                bytes: (output.json ? try encodeJSON(line) : Array(text.utf8)) + [10],
                to: STDOUT_FILENO)
        }
    }
}
