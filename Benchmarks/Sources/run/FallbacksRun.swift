import Foundation

/// Measures the delay during a download over UDP and over the TCP and TLS fallbacks.
///
///     sudo swift run -c release --package-path Benchmarks run fallbacks [--baseline FILE]
///         [--binary .build/release/edgevpn-swift] [--rounds 3] [--seconds 5] [--only TEXT]
///
/// The router limits the download to 20 Mbit/s, and queues for up to 50 ms. TCP uses CUBIC, which
/// fills every queue:
///
///     [client] ---- [router] ---- [hub]
struct FallbacksRun {
    private let lab: Lab
    private let binary: String
    private let seconds: Int

    private static let hubAddress: String = "192.168.221.1"
    /// What each client can send to the hub.
    private static let transports: [(name: String, rule: String)] = [
        ("UDP", "meta l4proto udp"), ("TCP", "tcp dport 7104"), ("TLS", "tcp dport 443"),
    ]

    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: ["--baseline": "", "--rounds": "3", "--seconds": "5", "--only": ""])
        try prepareRun(needing: ["ip", "iperf3", "nft", "ping", "tc"])
        let comparison = Comparison(processor: nil, tools: "")
        defer { comparison.remove() }
        let columns = [
            ("edgevpn-swift", options["--binary"]), (Comparison.baseline, options["--baseline"]),
        ]
        for (title, binary) in columns where !binary.isEmpty {
            try comparison.add(title) { lab in
                let run = FallbacksRun(
                    lab: lab, binary: binary, seconds: try options.count("--seconds"))
                return (
                    Candidate(name: title, suite: "", target: "", processes: []), try run.start()
                )
            }
        }
        return [try comparison.table("fallbacks", options)]
    }

    private func start() throws -> [Workload] {
        let token = try lab.newToken(binary: binary, file: "token")
        func startNode(_ name: String, _ options: [String]) throws {
            let words = lab.nodeArguments(binary: binary, token: token, name: name, port: 7104)
            _ = try lab.start(lab.inside(name, words + options), log: "node-\(name)")
        }
        func connect(_ name: String, subnet: Int) throws {
            try lab.addNamespace(name)
            try lab.wire(name, "192.168.\(subnet).1", "r", "192.168.\(subnet).2")
            try lab.ip(name, "route add default via 192.168.\(subnet).2 congctl cubic")
        }
        try lab.addNamespace("r")
        try execute(lab.inside("r", ["sysctl", "-w", "net.ipv4.ip_forward=1"]))
        try connect("hub", subnet: 221)
        try startNode("hub", ["--relay-tls", "on"])
        _ = try lab.start(lab.inside("hub", ["iperf3", "-s"]), log: "iperf3")
        for (index, transport) in Self.transports.enumerated() {
            let name = transport.name.lowercased()
            try connect(name, subnet: 222 + index)
            let rules =
                "table inet benchmark { chain output { type filter hook output priority 0; "
                + "ip daddr \(Self.hubAddress) \(transport.rule) accept; oifname to-r drop; }; }"
            try execute(lab.inside(name, ["nft", rules]))
            try startNode(name, ["--peer", "\(Self.hubAddress):7104"])
        }
        let target = try lab.meshAddress(of: "hub", binary: binary)
        return try Self.transports.flatMap { name, _ in
            let client = Candidate(
                name: name, suite: "", target: target, processes: [], from: name.lowercased())
            try lab.waitUntilReachable(client)
            let rows = [
                ("\(name): delay during a download, ms", 0), ("\(name): that download, Mbit/s", 1),
            ]
            return [
                Workload(rows: rows) { _ in try limitedDownload(client) },
                Workload(label: "\(name): a download without the limit, Mbit/s") { _ in
                    try lab.throughput(client, ["-R"], seconds: 2) * 1_000
                },
            ]
        }
    }

    /// Returns the median round-trip time, and the download's rate.
    private func limitedDownload(_ client: Candidate) throws -> [Double] {
        func shape(_ words: String) throws {
            try execute(lab.inside("r", ["tc", "qdisc"] + words.components(separatedBy: " ")))
        }
        try shape("add dev to-\(client.from) root tbf rate 20mbit burst 32k latency 50ms")
        defer { try? shape("del dev to-\(client.from) root") }
        let log = "\(lab.directory)/ping.out"
        let words = ["ping", "-n", "-i", "0.05", "-w", "\(seconds)", client.target]
        let ping = try launch(lab.inside(client.from, words), log: log)
        let rate = try lab.throughput(client, ["-R", "-C", "cubic"], seconds: seconds)
        ping.waitUntilExit()
        let times = Machine.text(log).split(separator: " ").filter { $0.hasPrefix("time=") }
        return [median(times.compactMap { Double($0.dropFirst(5)) }) ?? .nan, rate * 1_000]
    }
}
