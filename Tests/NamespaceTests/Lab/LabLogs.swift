import Foundation
import Synchronization
import Testing

/// Reports a lab's logs when its test fails: the output of nodes and other background processes, and
/// the `.log` files in the lab's directory.
final class LabLogs: Sendable {
    private struct Source {
        let title: String
        let process: LabProcess
        let isNode: Bool
    }

    private let directory: String
    private let sources = Mutex<[Source]>([])
    /// How many lines each log had at the last report, by title.
    private let reported = Mutex<[String: Int]>([:])
    private let hasReported = Atomic<Bool>(false)

    /// Keeps the report of a five-machine cluster readable.
    private static let lineLimit = 60

    init(directory: String) { self.directory = directory }

    func add(_ process: LabProcess, arguments: [String], on host: String) {
        let isNode = arguments.contains("up") || arguments.contains("tunnel")
        let name = isNode ? "node" : arguments.joined(separator: " ").prefix(60)
        let title = "\(host): \(name), PID \(process.identifier)"
        sources.withLock { $0.append(Source(title: title, process: process, isNode: isNode)) }
    }

    /// Runs `body`, and passes the new log lines to `write` whenever it records an issue or throws.
    func reportFailures(
        to write: @escaping @Sendable (String) -> Void, of body: () async throws -> Void
    ) async throws {
        var failure: (any Error)?
        // The matcher observes each issue without a trait on every suite. It matches none, so each
        // still fails the test.
        await withKnownIssue(isIntermittent: true) {
            do { try await body() } catch { failure = error }
        } matching: { _ in
            self.report(to: write)
            return false
        }
        guard let failure else { return }
        report(to: write)
        throw failure
    }

    private func report(to write: (String) -> Void) {
        var report: [String] = []
        for (title, text) in outputs + files {
            let lines = text.split(separator: "\n")
            let known = reported.withLock { $0.updateValue(lines.count, forKey: title) } ?? 0
            // A file that has shrunk was replaced.
            let new = lines.dropFirst(known <= lines.count ? known : 0).suffix(Self.lineLimit)
            guard !new.isEmpty else { continue }
            report.append("--- \(title) (last \(new.count) of \(lines.count) lines)")
            report += new.map { "    \($0)" }
        }
        // The first report is written even without logs, because its title has the seed.
        let isFirst = !hasReported.exchange(true, ordering: .relaxed)
        if isFirst || !report.isEmpty { write(report.joined(separator: "\n")) }
    }

    /// Leaves out commands that have succeeded, because a test may poll with hundreds of them.
    private var outputs: [(title: String, text: String)] {
        sources.withLock { $0 }.filter { $0.isNode || $0.process.exitCode != 0 }.map {
            let exit = $0.process.exitCode.map { "\nexit code \($0)" } ?? ""
            return ($0.title, $0.process.output + exit)
        }
    }

    /// Leaves out bootstrap logs, which are input for the simulator.
    private var files: [(title: String, text: String)] {
        let names = FileManager.default.enumerator(atPath: directory)?.compactMap { $0 as? String }
        return (names ?? []).filter { $0.hasSuffix(".log") && !$0.hasSuffix("founding.log") }
            .sorted().map { ($0, Lab.contents(of: "\(directory)/\($0)") ?? "") }
    }
}
