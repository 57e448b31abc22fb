import Foundation

/// Compares traffic among several machines with Nebula and with no tunnel.
///
///     sudo swift run -c release --package-path Benchmarks run cluster
///         [--binary .build/release/edgevpn-swift] [--nebula nebula] [--rounds 5] [--seconds 5]
///         [--baseline FILE] [--only TEXT] [--without-vector-aes]
///
/// `--only` selects the rows whose label contains the text.
struct ClusterRun {
    private let site: Site
    private let seconds: Int
    private var lab: Lab { site.lab }

    private static let server: Int = 1
    private static let etcdMembers: ClosedRange<Int> = 1...3
    private static let senders: ClosedRange<Int> = 2...6
    /// This machine cannot reach the server directly.
    private static let relayed: Int = 7

    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: [
                "--nebula": "nebula", "--rounds": "5", "--seconds": "5", "--only": "",
                "--baseline": "",
            ],
            flags: ["--without-vector-aes"])
        let seconds = try options.count("--seconds")
        try prepareRun(needing: [
            "bridge", "etcd", "etcdctl", "ip", "iperf3", "nginx", "ping", "wrk",
            options["--nebula"],
        ])
        if options.has("--without-vector-aes") { Machine.hideVectorAES() }
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let comparison = Comparison(processor: nil, tools: programs.tools)
        defer { comparison.remove() }
        var columns: [(title: String, vpn: (Site) throws -> SiteVPN?)] = [
            ("`up`", { try $0.mesh(programs.binary) }),
            ("Nebula", { try $0.nebula(options["--nebula"]) }), ("No tunnel", { _ in nil }),
        ]
        if options.has("--baseline") {
            columns.append((Comparison.baseline, { try $0.mesh(options["--baseline"]) }))
        }
        for column in columns {
            try comparison.add(column.title) { lab in
                let run = ClusterRun(site: try Site(lab, count: relayed + 1), seconds: seconds)
                try run.prepare()
                return (try run.start(column.title, column.vpn(run.site)), run.workloads)
            }
        }
        let table = try comparison.table("cluster", options)
        for (column, lab) in zip(columns, comparison.labs) {
            reportPathChanges(in: lab, column.title)
        }
        return [table]
    }

    /// A path keeps such a change for minutes, so it also affects later rows.
    private static func reportPathChanges(in lab: Lab, _ title: String) {
        for node in 0...relayed {
            for line in Machine.text("\(lab.directory)/node-\(node).log").split(separator: "\n")
            where ["UDP GSO", "path MTU", " is dead", " through a relay"].contains(
                where: line.contains)
            {
                report("\(title), n\(node): \(line)")
            }
        }
    }

    private func prepare() throws {
        for node in [Self.server, Self.relayed] {
            try execute(
                lab.inside("lan", ["bridge", "link", "set", "dev", "v\(node)", "isolated", "on"]))
        }
        // Do not let a connection reuse the TCP metrics of an earlier row or round.
        for node in 0..<site.count {
            try execute(site.inside(node, ["sysctl", "-w", "net.ipv4.tcp_no_metrics_save=1"]))
        }
        try lab.startWebServer(in: "n\(Self.server)")
        for node in Array(Self.senders) + [Self.relayed] {
            _ = try lab.start(
                site.inside(Self.server, ["iperf3", "-s", "-p", "520\(node)"]),
                log: "iperf3-\(node)")
        }
        try lab.write(
            #"wrk.method = "POST"; wrk.body = '{"key": "a2V5", "value": "dmFsdWU="}'"#,
            to: "\(lab.directory)/put.lua")
    }

    private func start(_ name: String, _ vpn: SiteVPN?) throws -> Candidate {
        let processes = try vpn.map { try site.start($0, log: "node") } ?? []
        if let vpn, try !site.waitUntilReady(vpn, until: Date() + 60) {
            throw Failure("\(name) is not ready\n" + lab.logs())
        }
        let addresses = try Self.etcdMembers.map { node in
            guard let vpn else { return site.lanAddress(node) }
            guard let address = try vpn.address(node) else {
                throw Failure("node \(node) has no address")
            }
            return address
        }
        try lab.startEtcd(in: Self.etcdMembers.map { "n\($0)" }, at: addresses)
        let candidate = Candidate(
            name: name, suite: "", target: addresses[0], processes: processes,
            from: "n\(Self.relayed)")
        if vpn != nil { try lab.waitUntilReachable(candidate) }
        return candidate
    }

    private var workloads: [Workload] {
        [
            Workload(label: "Write to a three-member etcd, mean, ms (lower is better)", decimals: 2)
            {
                try 1_000
                    / lab.requestRate(
                        to: "http://\($0.target):2379/v3/kv/put", from: "n\(Self.server)",
                        ["-c1", "-s", "\(lab.directory)/put.lua"], seconds: seconds)
            },
            Workload(
                label: "TCP from \(Self.senders.count) machines to one, Gbit/s", decimals: 2,
                sample: totalThroughput),
            Workload(label: "TCP through a relay, Gbit/s", decimals: 2) {
                if $0.processes.isEmpty { return nil }
                try waitForIdleServers()
                return try lab.throughput($0, ["-p", "520\(Self.relayed)"], seconds: seconds)
            },
            Workload(label: "HTTP requests/s through a relay") {
                $0.processes.isEmpty
                    ? nil
                    : try lab.requestRate(
                        to: "http://\($0.target)/", from: $0.from, ["-c1"], seconds: seconds)
            },
        ]
    }

    /// iperf3 rejects a new client until the previous one's last message has arrived.
    private func waitForIdleServers() throws {
        let list = site.inside(Self.server, ["ss", "-Htnp", "state", "connected"])
        let end = Date() + 30
        while try execute(list).output.contains("iperf3") {
            guard Date() < end else { throw Failure("an iperf3 server stays busy") }
            Thread.sleep(forTimeInterval: 0.1)
        }
    }

    private func totalThroughput(_ candidate: Candidate) throws -> Double? {
        let clients = try Self.senders.map { node in
            let log = "\(lab.directory)/sender-\(node).json"
            let words = [
                "iperf3", "-J", "-c", candidate.target, "-p", "520\(node)", "-t", "\(seconds)",
            ]
            return (process: try launch(site.inside(node, words), log: log), log: log)
        }
        for client in clients { client.process.waitUntilExit() }
        try waitForIdleServers()
        return try clients.reduce(0.0) { sum, client in
            let report = try JSONSerialization.jsonObject(with: Data(Machine.text(client.log).utf8))
            let rate = ["end", "sum_received", "bits_per_second"].reduce(report as Any?) {
                ($0 as? [String: Any])?[$1]
            }
            guard let rate = rate as? NSNumber else { throw Failure("iperf3: \(report)") }
            return sum + rate.doubleValue / 1e9
        }
    }
}
