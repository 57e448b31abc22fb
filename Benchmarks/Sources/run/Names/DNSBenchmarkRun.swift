import Foundation

/// Compares our DNS server with unbound and dnsmasq on this machine.
///
///     sudo swift run -c release --package-path Benchmarks run names
///         [--binary .build/release/edgevpn-swift] [--rounds 3] [--seconds 3]
///
/// All three have the same records and the same upstream. They take turns within each round, so
/// that noise affects them equally.
enum DNSBenchmarkRun {
    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments, defaults: ["--rounds": "3", "--seconds": "3"])
        let (rounds, seconds) = (try options.count("--rounds"), try options.count("--seconds"))
        try prepareRun(needing: ["ip", "dnsperf", "unbound", "dnsmasq", "taskset"])
        let path = URL(fileURLWithPath: options["--binary"]).path
        guard FileManager.default.isExecutableFile(atPath: path) else {
            throw Failure("\(path) is missing; build it with: .scripts/build")
        }
        let lab = try DNSBenchmarkLab()
        defer { lab.remove() }
        let servers = [try lab.ours(binary: path), try lab.unbound(), try lab.dnsmasq()]
        for server in servers { try lab.warmUp(server) }
        var results = DNSBenchmarkReport(servers: servers.map(\.name))
        for round in 1...rounds {
            for questions in DNSQuerySet.allCases {
                for server in servers {
                    let sample = try lab.sample(server, questions, seconds: seconds)
                    results.add(sample, of: server.name, questions)
                    report("round \(round) of \(rounds), \(server.name): \(questions.words)")
                }
            }
        }
        return [results.medians(), results.ranges()]
    }
}

/// A set of DNS queries.
enum DNSQuerySet: String, CaseIterable {
    case zone, cache

    var words: String {
        switch self {
        case .zone: "authoritative"
        case .cache: "cached"
        }
    }

    /// One query per line, in a deterministic order.
    var lines: [String] {
        switch self {
        case .zone:
            var lines = (1...Zone.hosts).map { "\(Zone.host($0)).\(Zone.name) A" }
            lines += (1...10).map { "missing-\($0).\(Zone.name) A" }
            lines += (1...5).map { "\(Zone.host($0)).\(Zone.name) MX" }
            return lines + ["alias.\(Zone.name) A"]
        case .cache: return (1...5_000).map { "n\($0 * 7919 % 5_003).example A" }
        }
    }
}

/// The records that all servers have.
enum Zone {
    static let name = "bench.internal"
    static let hosts = 40

    static func host(_ number: Int) -> String { "host-\(number)" }
    static func address(_ number: Int) -> String { "10.1.5.\(number)" }
}
