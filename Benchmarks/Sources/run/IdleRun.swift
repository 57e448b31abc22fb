import Foundation

/// Measures an idle etcd cluster of three servers and an agent, and the same for an earlier release.
///
///     sudo swift run -c release --package-path Benchmarks run idle [--baseline FILE]
///         [--binary .build/release/edgevpn-swift] [--seconds 240]
///
/// CPU time and disk writes are those of a node and its root helper, without etcd. Traffic is that of
/// the machine, in both directions.
enum IdleRun {
    private static let labels = ["CPU, % of a core", "traffic, MB a day", "written, MB a day"]
    private static let (server, agent) = (0, 3)
    /// Probes slow down once the membership has been stable for a while.
    private static let settlingTime: Double = 150

    static func run(_ arguments: [String]) throws {
        let options = try Options(arguments, defaults: ["--baseline": "", "--seconds": "240"])
        let seconds = Double(try options.count("--seconds"))
        try prepareRun(needing: ["etcd", "ip"])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let binaries = [programs.binary, options["--baseline"]].filter { !$0.isEmpty }
        let columns = try binaries.map { binary in
            let lab = try Lab(processor: nil, tools: programs.tools)
            defer { lab.remove() }
            let site = try Site(lab, count: 4)
            let nodes = try site.startCluster(binary: binary, agent: agent)
            func measure(_ indices: [Int]) throws -> [Double] {
                Thread.sleep(forTimeInterval: settlingTime)
                let before = try indices.flatMap { try counters(site, $0, nodes[$0]) }
                Thread.sleep(forTimeInterval: seconds)
                let after = try indices.flatMap { try counters(site, $0, nodes[$0]) }
                return zip(after, before).map { ($0 - $1) / seconds }
            }
            let healthy = try measure([agent, server])
            try lab.ip("lan", "link set v2 down")
            return healthy + (try measure([server]))
        }
        let titles = ["Agent", "Server", "Server while another is down"].flatMap { role in
            labels.map { "\(role): \($0)" }
        }
        let rows = titles.enumerated().map { index, title in
            [title] + columns.map { String(format: "%.2f", $0[index]) }
        }
        print(markdown(Array(["", "edgevpn-swift", "Baseline"].prefix(columns.count + 1)), rows))
    }

    /// Returns totals whose growth per second is in the units of ``labels``.
    private static func counters(_ site: Site, _ node: Int, _ process: Int32) throws -> [Double] {
        let files = ["rx", "tx"].map { "/sys/class/net/eth0/statistics/\($0)_bytes" }
        let traffic = try execute(site.inside(node, ["cat"] + files)).output.split(separator: "\n")
            .compactMap { Double($0) }.reduce(0, +)
        let family = ProcessFamily(of: [process])
        return [family.cpuSeconds * 100, traffic * 0.0864, family.writtenBytes * 0.0864]
    }
}

extension Site {
    /// Starts an etcd cluster of three servers and one agent, and returns the nodes' PIDs.
    @discardableResult
    func startCluster(binary: String, agent: Int) throws -> [Int32] {
        let token = lab.directory + "/token"
        let made = try execute([
            binary, "token", "new", "--nodes", "3", "--dht", "off", "--admin-key", token + ".key",
        ])
        try lab.write(made.output, to: token)
        let nodes = try (0..<count).map { node in
            let words = [
                binary, "up", "--token-file", token, "--state-dir",
                "\(lab.directory)/state-\(node)",
                "--hostname", "n\(node)", "--api", lab.api("n\(node)"), "--dns-integration", "off",
                "--cluster", "etcd", "--role", node == agent ? "agent" : "server",
            ]
            return try lab.start(inside(node, words), log: "node-\(node)")
        }
        for node in 0..<count {
            try execute([
                binary, "wait-for", "cluster", "--timeout", "180", "--api", lab.api("n\(node)"),
            ])
        }
        return nodes
    }
}
