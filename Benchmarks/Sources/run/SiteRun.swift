import Foundation

/// Starts many nodes on one LAN at once, and compares the start and the idle cost with Nebula's.
///
///     sudo swift run -c release --package-path Benchmarks run site
///         [--binary .build/release/edgevpn-swift] [--nebula nebula] [--nodes 100] [--rest 60]
///
/// Our mesh is ready when ten sampled nodes list all others as alive. Nebula does not track its
/// members, so it is ready when those nodes reach their successors. The idle cost is measured for
/// 20 seconds after `--rest` seconds. More than 32 nodes need larger
/// `net.ipv4.neigh.default.gc_thresh*` and `net.ipv6.neigh.default.gc_thresh*` limits.
enum SiteRun {
    static func run(_ arguments: [String]) throws {
        let options = try Options(
            arguments, defaults: ["--nebula": "nebula", "--nodes": "100", "--rest": "60"])
        let (count, rest) = (try options.count("--nodes"), try options.count("--rest"))
        guard (3...2_000).contains(count) else { throw Failure("--nodes takes 3 to 2000") }
        try prepareRun(needing: ["ip", "ping", options["--nebula"]])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        var columns: [[String]] = []
        for isOurs in [true, false] {
            let lab = try Lab(processor: nil, tools: programs.tools)
            defer { lab.remove() }
            let site = try Site(lab, count: count)
            let vpn = isOurs ? try site.mesh(programs.binary) : try site.nebula(options["--nebula"])
            columns.append(try measure(vpn, in: site, rest: rest))
        }
        let labels = [
            "Ready after, s", "Sent per node until idle, kB", "Idle per node, B/s",
            "Idle per node, % of a core", "First ping without a session, median, ms",
        ]
        let rows = labels.indices.map { row in [labels[row]] + columns.map { $0[row] } }
        print(markdown(["\(count) nodes", "edgevpn-swift", "Nebula"], rows))
    }

    private static func measure(_ vpn: SiteVPN, in site: Site, rest: Int) throws -> [String] {
        let begin = Date()
        let processes = try vpn.commands.enumerated().map { node, words in
            try site.lab.start(site.inside(node, words), log: "node-\(node)")
        }
        for node in site.sample {
            while try !vpn.isReady(node) {
                guard -begin.timeIntervalSinceNow < 300 else {
                    throw Failure("node \(node) is not ready after 300 s")
                }
                Thread.sleep(forTimeInterval: 0.5)
            }
        }
        let ready = -begin.timeIntervalSinceNow
        Thread.sleep(forTimeInterval: Double(rest))
        let before = Usage(of: processes)
        Thread.sleep(forTimeInterval: 20)
        let after = Usage(of: processes)
        let pings = try site.sample.compactMap { node in
            try vpn.stranger(node).map { address in
                guard let time = try site.ping(address, from: node) else {
                    throw Failure("the first ping from node \(node) to \(address) was lost")
                }
                return time
            }
        }
        return [
            String(format: "%.1f", ready), String(format: "%.0f", before.bytes / 1e3),
            String(format: "%.0f", (after.bytes - before.bytes) / 20),
            String(format: "%.3f", (after.seconds - before.seconds) / 20 * 100),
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
