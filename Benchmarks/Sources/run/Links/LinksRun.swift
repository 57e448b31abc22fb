import Foundation

/// An emulated WAN link and its traffic. Times are in milliseconds.
struct Link {
    let name: String
    var roundTrip = 20
    /// How long the bottleneck takes to empty its full queue.
    var buffer = 50
    var jitter = 0
    var lossPerMillion = 0
    /// Whether the bottleneck is the sender's own interface rather than a router on the path.
    var isLocal = false
    var flows = 1

    static let megabitsPerSecond = 100

    static let all = [
        Link(name: "50 ms", roundTrip: 50),
        Link(name: "200 ms", roundTrip: 200, buffer: 200),
        Link(name: "0.1 % loss", lossPerMillion: 1_000),
        Link(name: "1 % loss", lossPerMillion: 10_000),
        Link(name: "buffer of 5 ms", buffer: 5),
        Link(name: "buffer of 1 s", buffer: 1_000),
        Link(name: "buffer of 1 s in the sender", buffer: 1_000, isLocal: true),
        Link(name: "jitter of 20 ms", roundTrip: 4, jitter: 10),
        Link(name: "two flows", buffer: 20, flows: 2),
    ]
}

/// Compares TCP with and without the mesh, on links with delay, loss and queues.
///
///     sudo swift run -c release --package-path Benchmarks run links
///         [--binary .build/release/edgevpn-swift] [--rounds 5] [--seconds 6]
///         [--congestion cubic] [--only PART-OF-A-NAME]
enum LinksRun {
    static func run(_ arguments: [String]) throws {
        let options = try Options(
            arguments,
            defaults: ["--rounds": "5", "--seconds": "6", "--congestion": "cubic", "--only": ""])
        let (rounds, seconds) = (try options.count("--rounds"), try options.count("--seconds"))
        let links = Link.all.filter {
            !options.has("--only") || $0.name.contains(options["--only"])
        }
        guard !links.isEmpty else {
            throw Failure("--only fits none of: " + Link.all.map(\.name).joined(separator: "; "))
        }
        try prepareRun(needing: ["ip", "tc", "iperf3", "ping"])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let lab = try Lab(processor: nil, tools: programs.tools)
        defer { lab.remove() }
        try lab.insertRouter()
        let version = try versionNumber(of: programs.binary)
        let candidates = [lab.bareVeth(), try lab.mesh(binary: programs.binary, version: version)]
        var rows: [[String]] = []
        for link in links {
            var samples: [[LinkSample]] = [[], []]
            for round in 1...rounds {
                for (index, candidate) in candidates.enumerated() {
                    let sample = try lab.emulating(link, seed: round) {
                        try lab.load(
                            candidate, flows: link.flows, seconds: seconds,
                            congestion: options["--congestion"])
                    }
                    samples[index].append(sample)
                    print("\(link.name), round \(round) of \(rounds), \(candidate.name): \(sample)")
                }
            }
            rows.append(row(link, samples))
        }
        let titles = [
            "link", "Mbit/s beside", "through", "through, %", "ping under load, ms, beside",
            "through", "slower flow's share, %, beside", "through",
        ]
        print("\n" + markdown(titles, rows))
    }

    /// - Parameter samples: without the tunnel and through it, each in round order.
    private static func row(_ link: Link, _ samples: [[LinkSample]]) -> [String] {
        let text = { (values: [Double]) in median(values).map { String(format: "%.1f", $0) } ?? "-"
        }
        var cells = [link.name] + samples.map { text($0.map(\.megabits)) }
        cells.append(text(zip(samples[0], samples[1]).map { $1.megabits / $0.megabits * 100 }))
        cells += samples.map { text($0.map(\.roundTrip)) }
        return cells + samples.map { text(link.flows > 1 ? $0.map(\.slowestShare) : []) }
    }
}
