import Foundation

/// Compares the packet engine without an access policy and with one of 1,000 rules.
///
///     sudo swift run -c release --package-path Benchmarks run access
///         [--binary .build/release/edgevpn-swift] [--rounds 8] [--seconds 2] [--all-cpus]
///
/// The UDP packets rotate through 10,000 flows, each of which needs a record. The candidates take
/// turns within each round. A second engine without a policy shows the noise of the run.
enum AccessRun {
    private static let metrics: [Metric] = [
        .forward, .reverse, .forwardFour, .reverseFour, .floodDelivered, .pingMedian,
    ]

    static func run(_ arguments: [String]) throws {
        let options = try Options(
            arguments, defaults: ["--rounds": "8", "--seconds": "2"], flags: ["--all-cpus"])
        let (rounds, seconds) = (try options.count("--rounds"), try options.count("--seconds"))
        try prepareRun(needing: ["ip", "iperf3", "ping", "taskset"])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let lab = try Lab(processor: options.has("--all-cpus") ? nil : 0, tools: programs.tools)
        defer { lab.remove() }
        let names = ["no policy", "1,000 rules", "no policy again"]
        var columns: [Column] = []
        for index in names.indices {
            var candidate = try lab.engine(
                "aes-256-gcm", suite: "aes-256-gcm", device: "access\(index)", network: 20 + index,
                rules: index == 1 ? 1_000 : nil)
            candidate.probes = [.fourFlows, .datagrams, .pings]
            candidate.udpFlows = 10_000
            try lab.waitUntilReachable(candidate)
            columns.append(Column(candidate: candidate))
        }
        for round in 1...rounds {
            for index in columns.indices.map({ ($0 + round) % columns.count }) {
                let note = try lab.take(&columns[index], seconds: seconds, isFull: false)
                print("round \(round) of \(rounds), \(names[index]): \(note)")
            }
        }
        let lines = metrics.map { metric -> [String] in
            let values = columns.map { $0.value(metric) }
            let shares = values.dropFirst().map { value -> String in
                guard let value, let whole = values[0], whole > 0 else { return "-" }
                return String(format: "%.1f", value / whole * 100)
            }
            let label = metric == .floodDelivered ? "UDP, 64 bytes, packets/s" : metric.label
            return [label] + values.map { $0.map(metric.text) ?? "-" } + shares
        }
        print("\n" + markdown([""] + names + names.dropFirst().map { "\($0), %" }, lines))
    }
}
