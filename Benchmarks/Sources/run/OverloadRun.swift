import Foundation

/// Compares the highest rates between two machines with those of Nebula, on one CPU and on all: first
/// with AES-256-GCM, then with ChaCha20-Poly1305 and also against wireguard-go.
///
///     sudo swift run -c release --package-path Benchmarks run overload
///         [--binary .build/release/edgevpn-swift] [--nebula nebula] [--wireguard-go wireguard-go]
///         [--rounds 5] [--seconds 5] [--only TEXT] [--without-vector-aes] [--unencrypted]
///
/// `--only` selects the rows whose label contains the text. `--unencrypted` adds our engine with a null
/// cipher, and a bare forwarder. iperf3 sends the UDP packets as fast as it can, so most are lost.
struct OverloadRun {
    private let options: Options
    private let binary: String
    private let lab: Lab
    private let seconds: Int

    static func run(_ arguments: [String]) throws {
        let options = try Options(
            arguments,
            defaults: [
                "--nebula": "nebula", "--wireguard-go": "wireguard-go", "--rounds": "5",
                "--seconds": "5", "--only": "",
            ], flags: ["--without-vector-aes", "--unencrypted"])
        try prepareRun(
            needing: [
                "ethtool", "ip", "iperf3", "nginx", "ping", "taskset", "wg", "wrk",
                options["--nebula"], options["--wireguard-go"],
            ])
        if options.has("--without-vector-aes") { Machine.hideVectorAES() }
        print(Machine.processor)
        let unencrypted = options.has("--unencrypted") ? ["Null cipher", "Bare forwarder"] : []
        try printTable(["AES-256-GCM", "up", "Nebula", "No tunnel"] + unencrypted, options) {
            try $0.aesRows()
        }
        try printTable(["ChaCha20-Poly1305", "up", "Nebula", "tunnel", "wireguard-go"], options) {
            try $0.chaChaRows()
        }
    }

    private static func printTable(
        _ titles: [String], _ options: Options, rows: (OverloadRun) throws -> [[String]]
    ) throws {
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let seconds = try options.count("--seconds")
        let table = try [0, nil].flatMap { (processor: Int?) in
            let lab = try Lab(processor: processor, tools: programs.tools)
            defer { lab.remove() }
            return try rows(
                OverloadRun(options: options, binary: programs.binary, lab: lab, seconds: seconds))
        }
        print("\n" + markdown(titles + ["up / Nebula"], table))
    }

    private func aesRows() throws -> [[String]] {
        try lab.startWebServer(in: "b")
        var candidates = [
            try lab.mesh(binary: binary, version: ""), try lab.nebula(binary: options["--nebula"]),
            lab.bareVeth(),
        ]
        if options.has("--unencrypted") {
            candidates += [try lab.nullEngine(), try lab.bareForwarder()]
        }
        let workloads = [tcp, withoutOffload(tcp), udp, withoutOffload(udp)]
        return try rows(workloads + (lab.processor == nil ? http : []), for: candidates)
    }

    private func chaChaRows() throws -> [[String]] {
        let keys = [Side.a: try KeyPair(), .b: try KeyPair()]
        let candidates = [
            try lab.mesh(binary: binary, version: "", options: ["--aes", "off"]),
            try lab.nebula(binary: options["--nebula"], usesAES: false),
            try lab.tunnel(binary: binary, version: "", keys: keys),
            try lab.wireguardGo(binary: options["--wireguard-go"], keys: keys),
        ]
        return try rows(lab.processor == nil ? [tcp, udp] : [tcp], for: candidates)
    }

    private func rows(_ workloads: [Workload], for candidates: [Candidate]) throws -> [[String]] {
        guard candidates[0].suite == candidates[1].suite else {
            throw Failure("the mesh uses \(candidates[0].suite), and Nebula \(candidates[1].suite)")
        }
        for candidate in candidates { try lab.waitUntilReachable(candidate) }
        return try workloads.filter { $0.isSelected(by: options) }
            .map { try $0.row(for: candidates, rounds: options.count("--rounds")) }
    }

    private var cores: String {
        lab.processor == nil ? "\(ProcessInfo.processInfo.activeProcessorCount) cores" : "1 core"
    }

    private var tcp: Workload {
        Workload(label: "TCP, \(cores), Gbit/s", decimals: 2) {
            try lab.throughput($0, seconds: seconds)
        }
    }

    private var udp: Workload {
        Workload(label: "UDP, \(cores), 1,000 packets/s") {
            try lab.throughput($0, ["-u", "-b", "0", "-l", "64"], seconds: seconds) * 1e6 / (64 * 8)
        }
    }

    private var http: [Workload] {
        [
            ("1 connection", ["-c1"]), ("8 connections", ["-c8"]),
            ("a new connection each", ["-c1", "-H", "Connection: close"]),
        ].map { label, words in
            Workload(label: "HTTP requests/s, \(label)") {
                try lab.requestRate(to: "http://\($0.target)/", from: "a", words, seconds: seconds)
            }
        }
    }

    private func withoutOffload(_ workload: Workload) -> Workload {
        let label = workload.label.replacing(",", with: " without UDP offload,", maxReplacements: 1)
        return Workload(label: label, decimals: workload.decimals) {
            try lab.setUDPSegmentation("off")
            let rate = try workload.sample($0)
            try lab.setUDPSegmentation("on")
            return rate
        }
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
