import Foundation

/// Compares the highest rates between two machines with those of Nebula, wireguard-go and three
/// baselines, on one CPU and on all.
///
///     sudo swift run -c release --package-path Benchmarks run overload
///         [--binary .build/release/edgevpn-swift] [--nebula nebula] [--wireguard-go wireguard-go]
///         [--rounds 5] [--seconds 5] [--without-vector-aes]
///
/// iperf3 sends the UDP packets as fast as it can, so most are lost.
enum OverloadRun {
    static func run(_ arguments: [String]) throws {
        let options = try Options(
            arguments,
            defaults: [
                "--nebula": "nebula", "--wireguard-go": "wireguard-go", "--rounds": "5",
                "--seconds": "5",
            ], flags: ["--without-vector-aes"])
        try prepareRun(
            needing: [
                "ethtool", "ip", "iperf3", "nginx", "ping", "taskset", "wg", "wrk",
                options["--nebula"],
                options["--wireguard-go"],
            ])
        if options.has("--without-vector-aes") { Machine.hideVectorAES() }
        let rows = try measure(options, processor: 0) + measure(options, processor: nil)
        let titles = [
            "", "up", "Nebula", "tunnel", "wireguard-go", "Null cipher", "Bare forwarder",
            "No tunnel", "up / Nebula",
        ]
        print("\n\(Machine.processor)\n\n" + markdown(titles, rows))
    }

    private static func measure(_ options: Options, processor: Int?) throws -> [[String]] {
        let (rounds, seconds) = (try options.count("--rounds"), try options.count("--seconds"))
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let lab = try Lab(processor: processor, tools: programs.tools)
        defer { lab.remove() }
        try lab.startWebServer(in: "b")
        let keys = [Side.a: try KeyPair(), .b: try KeyPair()]
        let version = try versionNumber(of: programs.binary)
        let candidates = [
            try lab.mesh(binary: programs.binary, version: version),
            try lab.nebula(binary: options["--nebula"]),
            try lab.tunnel(binary: programs.binary, version: version, keys: keys),
            try lab.wireguardGo(binary: options["--wireguard-go"], keys: keys),
            try lab.nullEngine(), try lab.bareForwarder(), lab.bareVeth(),
        ]
        for candidate in candidates { try lab.waitUntilReachable(candidate) }
        let cores =
            processor == nil ? "\(ProcessInfo.processInfo.activeProcessorCount) cores" : "1 core"
        var workloads = [
            Workload(label: "TCP, \(cores), Gbit/s", decimals: 2) {
                try lab.throughput($0, seconds: seconds)
            },
            Workload(label: "TCP, UDP segmentation in software, \(cores), Gbit/s", decimals: 2) {
                try lab.setUDPSegmentation("off")
                let rate = try lab.throughput($0, seconds: seconds)
                try lab.setUDPSegmentation("on")
                return rate
            },
            Workload(label: "UDP, 64 bytes, \(cores), 1,000 packets/s") {
                try lab.throughput($0, ["-u", "-b", "0", "-l", "64"], seconds: seconds) * 1e6
                    / (64 * 8)
            },
        ]
        for (label, words) in [
            ("1 connection", ["-c1"]), ("8 connections", ["-c8"]),
            ("a new connection each", ["-c1", "-H", "Connection: close"]),
        ] where processor == nil {
            workloads.append(
                Workload(label: "HTTP requests/s, \(label)") {
                    try lab.requestRate(
                        to: "http://\($0.target)/", from: "a", words, seconds: seconds)
                })
        }
        return try workloads.map { try $0.row(for: candidates, rounds: rounds) }
    }
}

extension Lab {
    /// Without this offload, the kernel splits each batch into packets, as for a cheap network card.
    fileprivate func setUDPSegmentation(_ state: String) throws {
        for side in Side.allCases {
            let device = "to-\(side.other.rawValue)"
            try execute(inside(side, ["ethtool", "-K", device, "tx-udp-segmentation", state]))
        }
    }
}
