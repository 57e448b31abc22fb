import Foundation

/// Compares the highest TCP and small-packet rates with those of Nebula and wireguard-go, on one
/// CPU and on all.
///
///     sudo swift run -c release --package-path Benchmarks run overload
///         [--binary .build/release/edgevpn-swift] [--nebula nebula] [--wireguard-go wireguard-go]
///         [--rounds 5] [--seconds 2]
///
/// iperf3 sends the UDP packets as fast as it can, so most are lost. The candidates take turns
/// within each round.
enum OverloadRun {
    static func run(_ arguments: [String]) throws {
        let options = try Options(
            arguments,
            defaults: [
                "--nebula": "nebula", "--wireguard-go": "wireguard-go", "--rounds": "5",
                "--seconds": "2",
            ])
        try prepareRun(
            needing: [
                "ip", "iperf3", "ping", "taskset", "wg", options["--nebula"],
                options["--wireguard-go"],
            ])
        let one = try measure(options, processor: 0)
        let all = try measure(options, processor: nil)
        let count = ProcessInfo.processInfo.activeProcessorCount
        let rows = [
            row("TCP, 1 CPU, Gbit/s", one.map(\.gigabits), decimals: 2),
            row("TCP, \(count) CPUs, Gbit/s", all.map(\.gigabits), decimals: 2),
            row("UDP, 64 bytes, 1 CPU, packets/s", one.map(\.packets), decimals: 0),
            row("UDP, 64 bytes, \(count) CPUs, packets/s", all.map(\.packets), decimals: 0),
        ]
        let titles = [""] + one.map(\.name) + ["up / Nebula", "tunnel / wireguard-go"]
        print("\n" + markdown(titles, rows))
    }

    /// One candidate's samples of the delivered rates.
    private struct Rates {
        let name: String
        var gigabits: [Double] = []
        var packets: [Double] = []
    }

    /// Returns the rates of our mesh, Nebula, our plain tunnel and wireguard-go.
    private static func measure(_ options: Options, processor: Int?) throws -> [Rates] {
        let (rounds, seconds) = (try options.count("--rounds"), try options.count("--seconds"))
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let lab = try Lab(processor: processor, tools: programs.tools)
        defer { lab.remove() }
        let keys = [Side.a: try KeyPair(), .b: try KeyPair()]
        let version = try versionNumber(of: programs.binary)
        let candidates = [
            try lab.mesh(binary: programs.binary, version: version),
            try lab.nebula(binary: options["--nebula"]),
            try lab.tunnel(binary: programs.binary, version: version, keys: keys),
            try lab.wireguardGo(binary: options["--wireguard-go"], keys: keys),
        ]
        for candidate in candidates { try lab.waitUntilReachable(candidate) }
        var rates = candidates.map { Rates(name: $0.name) }
        for round in 1...rounds {
            for (index, candidate) in candidates.enumerated() {
                let gigabits = try lab.throughput(candidate, seconds: seconds)
                let flood = try lab.throughput(
                    candidate, ["-u", "-b", "0", "-l", "64"], seconds: seconds)
                let packets = flood * 1e9 / (64 * 8)
                rates[index].gigabits.append(gigabits)
                rates[index].packets.append(packets)
                let note = String(format: "%.2f Gbit/s, %.0f packets/s", gigabits, packets)
                print("round \(round) of \(rounds), \(candidate.name): \(note)")
            }
        }
        return rates
    }

    private static func row(_ label: String, _ samples: [[Double]], decimals: Int) -> [String] {
        let medians = samples.map { median($0) ?? 0 }
        let ratios = [medians[0] / medians[1], medians[2] / medians[3]]
        return [label] + medians.map { String(format: "%.\(decimals)f", $0) }
            + ratios.map { String(format: "%.2f", $0) }
    }
}
