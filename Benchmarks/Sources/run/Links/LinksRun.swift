import Foundation

/// An emulated WAN link and its traffic. Times are in milliseconds.
struct Link {
    let name: String
    var megabitsPerSecond: Int = 100
    var roundTrip = 20
    /// How long the bottleneck takes to empty its full queue.
    var buffer = 50
    var jitter = 0
    var lossPerMillion = 0
    /// Whether the bottleneck is the sender's own interface rather than a router on the path.
    var isLocal = false
    var flows = 1

    static let all = [
        Link(name: "Round trip of 50 ms", roundTrip: 50),
        Link(name: "Round trip of 200 ms", roundTrip: 200, buffer: 200),
        Link(name: "0.1% loss", lossPerMillion: 1_000),
        Link(name: "1% loss", lossPerMillion: 10_000),
        Link(name: "Buffer of 5 ms", buffer: 5),
        Link(name: "Buffer of 1 s", buffer: 1_000),
        Link(name: "Buffer of 1 s in the sender", buffer: 1_000, isLocal: true),
        Link(name: "Jitter of 20 ms", roundTrip: 4, jitter: 10),
        Link(name: "Two flows", buffer: 20, flows: 2),
    ]
}

/// Compares TCP through the mesh, through Nebula and without a tunnel, on links with delay, loss and
/// queues. Small HTTP requests share the link with the transfer.
///
///     sudo swift run -c release --package-path Benchmarks run links
///         [--binary .build/release/edgevpn-swift] [--nebula nebula] [--rounds 5] [--seconds 6]
///         [--congestion cubic] [--only PART-OF-A-NAME]
enum LinksRun {
    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: [
                "--nebula": "nebula", "--rounds": "5", "--seconds": "6", "--congestion": "cubic",
                "--only": "",
            ])
        let seconds = try options.count("--seconds")
        guard
            !options.has("--only")
                || Link.all.contains(where: { $0.name.contains(options["--only"]) })
        else {
            throw Failure("--only fits none of: " + Link.all.map(\.name).joined(separator: "; "))
        }
        try prepareRun(needing: ["ip", "tc", "iperf3", "nginx", "ping", "wrk", options["--nebula"]])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let comparison = Comparison(processor: nil, tools: programs.tools)
        defer { comparison.remove() }
        let columns: [(title: String, start: (Lab) throws -> Candidate)] = [
            ("`up`", { try $0.mesh(binary: programs.binary, version: "") }),
            ("Nebula", { try $0.nebula(binary: options["--nebula"]) }),
            ("No tunnel", { $0.bareVeth() }),
        ]
        for column in columns {
            try comparison.add(column.title) { lab in
                try lab.addPair()
                try lab.insertRouter()
                try lab.startWebServer(in: "b")
                let candidate = try column.start(lab)
                try lab.waitUntilReachable(candidate)
                let workloads = Link.all.map {
                    workload($0, in: lab, seconds: seconds, congestion: options["--congestion"])
                }
                return (candidate, workloads)
            }
        }
        return [try comparison.table("links", options)]
    }

    private static func workload(_ link: Link, in lab: Lab, seconds: Int, congestion: String)
        -> Workload
    {
        var rows = [("TCP, Mbit/s", 1)] + BulkTransfer.requestLabels.map { ($0, 0) }
        if link.flows > 1 { rows.append(("slower flow's share, %", 0)) }
        // Each candidate meets the same losses in the same round.
        var round = 0
        return Workload(rows: rows.map { ("\(link.name): \($0)", $1) }) { candidate in
            round += 1
            let transfer = try lab.emulating(link, seed: round) {
                try BulkTransfer(
                    candidate, in: lab, ["-C", congestion, "-P", "\(link.flows)"], seconds: seconds)
            }
            let total = transfer.flows.reduce(0, +)
            return [total / 1e6] + transfer.requestTimes + [
                (transfer.flows.min() ?? 0) / total * 100
            ]
        }
    }
}
