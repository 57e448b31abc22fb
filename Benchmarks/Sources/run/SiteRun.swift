import Foundation

/// Starts many nodes on one LAN at once, and compares the start and the idle cost with Nebula's.
///
///     sudo swift run -c release --package-path Benchmarks run site
///         [--binary .build/release/edgevpn-swift] [--nebula nebula] [--nodes 100] [--rest 90]
///         [--baseline FILE] [--limit 300] [--start-only]
///
/// Our mesh is ready when ten sampled nodes list all others as alive. Nebula does not track its
/// members, so it is ready when those nodes reach their successors. The idle cost is measured for
/// two minutes after `--rest` seconds. More than 32 nodes need larger
/// `net.ipv4.neigh.default.gc_thresh*` and `net.ipv6.neigh.default.gc_thresh*` limits.
enum SiteRun {
    /// Nodes that start together also probe together, so a short window sees all probes or none.
    private static let idleWindow: TimeInterval = 120

    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: [
                "--nebula": "nebula", "--nodes": "100", "--rest": "90", "--baseline": "",
                "--limit": "300",
            ], flags: ["--start-only"])
        let count = try options.count("--nodes")
        let rest = options.has("--start-only") ? nil : try options.count("--rest")
        guard (3...2_000).contains(count) else { throw Failure("--nodes takes 3 to 2000") }
        try prepareRun(needing: ["ip", "ping", options["--nebula"]])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        var columns: [[String]] = []
        let (subjects, limit) = (SiteSubject.all(options), try options.count("--limit"))
        for subject in subjects {
            let lab = try Lab(processor: nil, tools: programs.tools)
            defer { lab.remove() }
            let site = try Site(lab, count: count)
            // Nebula is idle as soon as it is ready.
            let ownRest = rest.map { subject.isOurs ? $0 : 5 }
            columns.append(
                try measure(subject.configure(in: site), in: site, limit: limit, rest: ownRest))
        }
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

    private static func measure(_ vpn: SiteVPN, in site: Site, limit: Int, rest: Int?) throws
        -> [String]
    {
        let begin = Date()
        let processes = try site.start(vpn, log: "node")
        // Announcing all departures at once would take minutes.
        defer { for process in processes { kill(process, SIGKILL) } }
        let isReady = try site.waitUntilReady(vpn, until: begin + Double(limit))
        let start = [
            String(format: isReady ? "%.1f" : "not within %.0f", -begin.timeIntervalSinceNow),
            String(format: "%.2f", ProcessFamily(of: processes).cpuSeconds / Double(site.count)),
        ]
        var faults: [String] {
            let logs = site.lab.logs()
            return [" is dead", " through a relay"].map {
                "\(logs.components(separatedBy: $0).count - 1)"
            }
        }
        guard isReady, let rest else { return start + faults }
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
        return start + faults + [
            String(format: "%.0f", before.bytes / 1e3),
            String(format: "%.0f", (after.bytes - before.bytes) / idleWindow),
            String(format: "%.3f", (after.seconds - before.seconds) / idleWindow * 100),
            median(pings).map { String(format: "%.1f", $0) } ?? "-",
        ]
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
