import Foundation
import Synchronization

/// Measures how soon homes behind routers meet through the DHT alone, and what an idle home spends
/// on the DHT.
///
///     sudo swift run -c release --package-path Benchmarks run meetings [--binary FILE]
///         [--baseline FILE] [--runs 20] [--baseline-runs 3] [--parallel 40] [--seconds 2400]
///         [--valid-ids 40] [--only events,idle,latecomer,address,...] [--logs DIR]
///
/// Each run has a mesh of its own. `--seconds` is the length of the idle sample, and `--logs` saves the
/// logs of the runs that miss their deadline. `--valid-ids` is the percentage of DHT nodes with a BEP 42 ID.
struct MeetingsRun: Sendable {
    private struct Subject: Sendable {
        let name: String
        let binary: String
        let runs: Int
    }

    /// A row and a column of a table.
    private struct Cell: Hashable {
        let row: String
        let subject: String
    }

    /// A run that never finishes counts as infinite.
    private final class Samples: Sendable {
        let values: Mutex<[Cell: [Double]]> = Mutex([:])
    }

    private static let idleRows: [(title: String, router: Homes.Router, options: [String])] = [
        ("Ordinary router", .ordinary, []), ("Router with random ports", .randomPorts, []),
        ("Ordinary router, `--metered`", .ordinary, ["--metered"]),
        ("Router with random ports, `--metered`", .randomPorts, ["--metered"]),
    ]
    private static let settlingSeconds: Double = 180
    /// Numbers the labs of all runs in this process, which may overlap.
    private static let labCount: Atomic<Int> = Atomic(0)

    private let internet: Internet
    private let subjects: [Subject]
    private let logs: String
    private let samples: Samples = Samples()

    static func run(_ arguments: [String]) throws -> [Table] {
        let names = ["events", "idle"] + MeetingScenario.allCases.map(\.rawValue)
        let options = try Options(
            arguments,
            defaults: [
                "--baseline": "", "--runs": "20", "--baseline-runs": "3", "--parallel": "40",
                "--seconds": "2400", "--valid-ids": "40", "--logs": "",
                "--only": "events,idle",
            ])
        let selected = options["--only"].split(separator: ",").map(String.init)
        guard selected.allSatisfy(names.contains) else {
            throw Failure("--only takes \(names.joined(separator: ", "))")
        }
        let subjects = [
            Subject(
                name: "edgevpn-swift", binary: options["--binary"],
                runs: try options.count("--runs")),
            Subject(
                name: Comparison.baseline, binary: options["--baseline"],
                runs: try options.count("--baseline-runs")),
        ].filter { !$0.binary.isEmpty }
        let (parallel, seconds) = (try options.count("--parallel"), try options.count("--seconds"))
        try prepareRun(needing: ["ip", "nft", "ping"] + subjects.map(\.binary))
        let internet = try Internet(
            suffix: "-net\(nextLabNumber())", validIDPercent: try options.count("--valid-ids"),
            tools: try BenchmarkBinaries(binary: options["--binary"]).tools)
        defer { internet.lab.remove() }
        let run = MeetingsRun(internet: internet, subjects: subjects, logs: options["--logs"])
        let scenarios = MeetingScenario.allCases.filter {
            selected.contains("events") || selected.contains($0.rawValue)
        }
        let group = DispatchGroup()
        if selected.contains("idle") { run.startIdleHomes(seconds: seconds, in: group) }
        run.measure(scenarios, parallel: parallel, in: group)
        group.wait()
        guard !isInterrupted else { throw Failure("interrupted") }
        return (scenarios.isEmpty ? [] : [run.times(scenarios), run.summary(scenarios)])
            + (selected.contains("idle") ? [try run.traffic()] : [])
    }

    private func measure(_ scenarios: [MeetingScenario], parallel: Int, in group: DispatchGroup) {
        let slots = DispatchSemaphore(value: parallel)
        for round in 0..<(subjects.map(\.runs).max() ?? 0) {
            for subject in subjects where round < subject.runs {
                for scenario in scenarios where !isInterrupted {
                    slots.wait()
                    start(scenario.title, subject, in: group) { homes in
                        defer { slots.signal() }
                        let seconds = try scenario.measure(try homes()) ?? .infinity
                        return (seconds, seconds > Double(scenario.deadline))
                    }
                    // Starting many machines at once would delay the others.
                    Thread.sleep(forTimeInterval: 1.5)
                }
            }
        }
    }

    private func startIdleHomes(seconds: Int, in group: DispatchGroup) {
        for subject in subjects {
            for (title, router, options) in Self.idleRows {
                start(title, subject, in: group) { makeHomes in
                    let homes = try makeHomes()
                    try homes.add("a", router, machines: 3)
                    try homes.start("a1", "a2", "a3", options: options)
                    try pause(seconds: Self.settlingSeconds)
                    let before = try homes.dhtBytes(of: "a")
                    try pause(seconds: Double(seconds))
                    return (
                        (try homes.dhtBytes(of: "a") - before) / Double(seconds) * 0.0864, false
                    )
                }
            }
        }
    }

    private static func nextLabNumber() -> Int { labCount.add(1, ordering: .relaxed).newValue }

    /// Takes one sample in a lab and on a thread of its own.
    private func start(
        _ row: String, _ subject: Subject, in group: DispatchGroup,
        _ body: @escaping @Sendable (() throws -> Homes) throws -> (value: Double, isMiss: Bool)
    ) {
        group.enter()
        Thread.detachNewThread {
            defer { group.leave() }
            let number = Self.nextLabNumber()
            var lab: Lab?
            var result: (value: Double, isMiss: Bool) = (.infinity, true)
            var note = ""
            do {
                result = try body {
                    let own = try Lab(suffix: "-\(number)")
                    lab = own
                    return try Homes(own, binary: subject.binary, on: internet)
                }
            } catch {
                note = " (\(error))"
            }
            let progress =
                "run \(number), \(subject.name), \(row): \(Self.text(result.value))\(note)\n"
            FileHandle.standardError.write(Data(progress.utf8))
            samples.values.withLock {
                $0[Cell(row: row, subject: subject.name), default: []].append(result.value)
            }
            if result.isMiss, !logs.isEmpty, let lab {
                try? lab.write(lab.logs(), to: "\(logs)/\(number).log")
            }
            lab?.remove()
        }
    }

    // MARK: - Tables

    private static func text(_ value: Double?) -> String {
        value.flatMap { $0.isFinite ? String(format: "%.1f", $0) : nil } ?? "none"
    }

    private func values(_ row: String, _ subject: Subject) -> [Double] {
        samples.values.withLock { $0[Cell(row: row, subject: subject.name)] ?? [] }.sorted()
    }

    private func times(_ scenarios: [MeetingScenario]) -> Table {
        let rows = scenarios.map { scenario in
            [scenario.title]
                + subjects.flatMap { subject in
                    let times = values(scenario.title, subject)
                    let punctual = times.count { $0 <= Double(scenario.deadline) }
                    return [
                        "\(punctual) of \(times.count)", Self.text(median(times)),
                        Self.text(times.last),
                    ]
                }
        }
        let titles = subjects.flatMap { subject in
            ["Runs within the limit", "Median, s", "Slowest, s"].map {
                subject.name == Comparison.baseline ? "\(subject.name): \($0)" : $0
            }
        }
        return Table("meetings-events", ["Event"] + titles, rows)
    }

    /// Combines the events that have the same deadline.
    private func summary(_ scenarios: [MeetingScenario]) -> Table {
        let rows = [false, true].compactMap { isMetered -> [String]? in
            let own = scenarios.filter { ($0 == .metered) == isMetered }
            guard let deadline = own.first?.deadline else { return nil }
            let times = own.map { values($0.title, subjects[0]) }
            let all = times.joined()
            return [
                "\(deadline) s" + (isMetered ? ", with `--metered`" : ""),
                "\(all.count { $0 <= Double(deadline) }) of \(all.count)",
                span(of: times.compactMap(median), decimals: 1), Self.text(all.max()),
            ]
        }
        return Table(
            "meetings", ["Time limit", "Runs within the limit", "Medians, s", "Slowest, s"], rows)
    }

    private func traffic() throws -> Table {
        let rows = try Self.idleRows.map { row in
            try [row.title]
                + subjects.map { subject in
                    guard let value = values(row.title, subject).first, value.isFinite else {
                        throw Failure("the idle sample failed: \(row.title)")
                    }
                    return Self.text(value)
                }
        }
        return Table("dht", ["MB a day in the DHT"] + subjects.map(\.name), rows)
    }
}
