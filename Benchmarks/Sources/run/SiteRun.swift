import Foundation

/// Starts many nodes on one LAN at once, and compares the start and the idle cost with Nebula's.
///
///     sudo swift run -c release --package-path Benchmarks run site
///         [--binary .build/release/edgevpn-swift] [--nebula nebula] [--nodes 100] [--rest 90]
///         [--baseline FILE] [--limit 300] [--rounds 1] [--start-only]
///
/// Our mesh is ready when ten sampled nodes list all others as alive. Nebula does not track its
/// members, so it is ready when those nodes reach their successors. The start's times are medians of
/// the rounds. The last round also measures the idle cost, for two minutes after `--rest` seconds.
/// More than 32 nodes need larger
/// `net.ipv4.neigh.default.gc_thresh*` and `net.ipv6.neigh.default.gc_thresh*` limits.
enum SiteRun {
    /// Nodes that start together also probe together, so a short window sees all probes or none.
    private static let idleWindow: TimeInterval = 120

    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: [
                "--nebula": "nebula", "--nodes": "100", "--rest": "90", "--baseline": "",
                "--limit": "300", "--rounds": "1",
            ], flags: ["--start-only"])
        let count = try options.count("--nodes")
        let rest = options.has("--start-only") ? nil : try options.count("--rest")
        guard (3...2_000).contains(count) else { throw Failure("--nodes takes 3 to 2000") }
        try prepareRun(needing: ["ip", "ping", options["--nebula"]])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let (subjects, limit) = (SiteSubject.all(options), try options.count("--limit"))
        let rounds = try options.count("--rounds")
        var samples: [[Sample]] = subjects.map { _ in [] }
        for round in 0..<rounds {
            for index in subjects.indices.map({ ($0 + round) % subjects.count }) {
                let subject = subjects[index]
                let lab = try Lab(processor: nil, tools: programs.tools)
                defer { lab.remove() }
                let site = try Site(lab, count: count)
                // Nebula is idle as soon as it is ready.
                let ownRest = round < rounds - 1 ? nil : rest.map { subject.isOurs ? $0 : 5 }
                let sample = try measure(
                    subject.configure(in: site), in: site, limit: limit, rest: ownRest)
                report("\(subject.name): \(column(of: [sample], limit: limit).prefix(4))")
                samples[index].append(sample)
            }
        }
        let columns = samples.map { column(of: $0, limit: limit) }
        let labels = [
            "Ready after, s", "CPU time per node until then, s", "Members falsely logged as dead",
            "Relays selected",
            "Sent per node until idle, kB", "Idle per node, B/s",
            "Idle per node, % of a core", "First ping without a session, median, ms",
        ]
        let rows = labels.indices.map { row in
            [labels[row]] + columns.map { $0.dropFirst(row).first ?? "-" }
        }
        return [Table("site", ["\(count) nodes"] + subjects.map(\.name), rows)]
    }

    private static func column(of samples: [Sample], limit: Int) -> [String] {
        let time = median(samples.map(\.readyAfter)) ?? .infinity
        return [
            time.isFinite ? String(format: "%.1f", time) : "not within \(limit)",
            String(format: "%.2f", median(samples.map(\.cpuSeconds)) ?? .nan),
            "\(samples.map(\.deaths).reduce(0, +))", "\(samples.map(\.relays).reduce(0, +))",
        ] + (samples.last?.idleCells ?? [])
    }

    private static func measure(_ vpn: SiteVPN, in site: Site, limit: Int, rest: Int?) throws
        -> Sample
    {
        let begin = Date()
        let processes = try site.start(vpn, log: "node")
        // Announcing all departures at once would take minutes.
        defer { for process in processes { kill(process, SIGKILL) } }
        let isReady = try site.waitUntilReady(vpn, until: begin + Double(limit))
        let readyAfter = isReady ? -begin.timeIntervalSinceNow : .infinity
        let cpuSeconds = ProcessFamily(of: processes).cpuSeconds / Double(site.count)
        func sample(idleCells: [String]) -> Sample {
            let logs = site.lab.logs()
            return Sample(
                readyAfter: readyAfter, cpuSeconds: cpuSeconds,
                deaths: logs.components(separatedBy: " is dead").count - 1,
                relays: logs.components(separatedBy: " through a relay").count - 1,
                idleCells: idleCells)
        }
        guard isReady, let rest else { return sample(idleCells: []) }
        try pause(seconds: Double(rest))
        let before = Usage(of: processes)
        try pause(seconds: idleWindow)
        let after = Usage(of: processes)
        // Node 0 is Nebula's lighthouse, which has a session with every member.
        let pairs = try stride(from: 1, to: site.count, by: max(1, site.count / 25)).compactMap {
            node in
            try vpn.stranger(node).map { (node, $0) }
        }
        let pings = try pairs.map { node, address in
            try pause(seconds: 0.2)
            guard let time = try site.ping(address, from: node) else {
                throw Failure("the first ping from node \(node) to \(address) was lost")
            }
            return time
        }
        return sample(idleCells: [
            String(format: "%.0f", before.bytes / 1e3),
            String(format: "%.0f", (after.bytes - before.bytes) / idleWindow),
            String(format: "%.3f", (after.seconds - before.seconds) / idleWindow * 100),
            median(pings).map { String(format: "%.1f", $0) } ?? "-",
        ])
    }

    private struct Sample {
        /// Infinite if the nodes were not ready within the limit.
        let readyAfter: Double
        let cpuSeconds: Double
        let deaths: Int
        let relays: Int
        let idleCells: [String]
    }

    /// The bytes sent on the LAN and the CPU time so far, on average.
    private struct Usage {
        var bytes = 0.0
        var seconds = 0.0

        init(of processes: [Int32]) {
            let count = Double(processes.count)
            for process in processes {
                let line = Machine.text("/proc/\(process)/net/dev").split(separator: "\n")
                    .first { $0.contains("eth0:") }
                let counters = line?.split(separator: ":").last?.split(separator: " ") ?? []
                bytes += (counters.dropFirst(8).first.flatMap { Double($0) } ?? 0) / count
                let tasks = "/proc/\(process)/task"
                for task in (try? FileManager.default.contentsOfDirectory(atPath: tasks)) ?? [] {
                    let time = Machine.text("\(tasks)/\(task)/schedstat").prefix { $0 != " " }
                    seconds += (Double(time) ?? 0) / 1e9 / count
                }
            }
        }
    }
}
