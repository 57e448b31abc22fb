import Foundation

/// Compares the highest rates between two machines with those of Nebula, on one CPU and on all: first
/// with AES-256-GCM, then with ChaCha20-Poly1305 and also against wireguard-go.
///
///     sudo swift run -c release --package-path Benchmarks run overload
///         [--binary .build/release/edgevpn-swift] [--nebula nebula] [--wireguard-go wireguard-go]
///         [--baseline FILE] [--rounds 5] [--seconds 5] [--only TEXT] [--without-vector-aes]
///         [--unencrypted]
///
/// `--only` selects the rows whose label contains the text. `--unencrypted` adds the link without a
/// tunnel, our engine with a null cipher, and a bare forwarder. iperf3 sends the UDP packets as fast as it
/// can, so most are lost. Each row shows the better of Nebula with one routine and with one for each core.
struct OverloadRun {
    private typealias Column = (title: String, start: (Lab) throws -> Candidate)

    private let lab: Lab
    private let seconds: Int

    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: [
                "--nebula": "nebula", "--wireguard-go": "wireguard-go", "--rounds": "5",
                "--seconds": "5", "--only": "", "--baseline": "",
            ], flags: ["--without-vector-aes", "--unencrypted"])
        let (binary, nebula) = (options["--binary"], options["--nebula"])
        let wireguardGo = options["--wireguard-go"]
        try prepareRun(needing: [
            "ethtool", "ip", "iperf3", "nginx", "ping", "taskset", "wg", "wrk", nebula, wireguardGo,
        ])
        if options.has("--without-vector-aes") { Machine.hideVectorAES() }
        report(Machine.processor)
        func baseline(_ words: [String]) -> [Column] {
            let column: Column = (
                Comparison.baseline,
                { try $0.mesh(binary: options["--baseline"], version: "", options: words) }
            )
            return options.has("--baseline") ? [column] : []
        }
        var aes: [Column] =
            [
                ("`up`", { try $0.mesh(binary: binary, version: "") }),
                ("Nebula", { try $0.nebula(binary: nebula) }),
                ("Nebula", { try $0.nebula(binary: nebula, routines: 1) }),
            ] + baseline([])
        if options.has("--unencrypted") {
            aes += [
                ("No tunnel", { $0.bareVeth() }), ("Null cipher", { try $0.nullEngine() }),
                ("Bare forwarder", { try $0.bareForwarder() }),
            ]
        }
        let aesTable = try table("overload-aes", suite: "AES-256-GCM", aes, options) { run in
            [run.tcp, run.withoutOffload(run.tcp), run.udp, run.withoutOffload(run.udp)]
                + (run.lab.processor == nil ? run.http : [])
        }
        let keys = [Side.a: try KeyPair(), .b: try KeyPair()]
        let chaCha: [Column] =
            [
                ("`up`", { try $0.mesh(binary: binary, version: "", options: ["--aes", "off"]) }),
                ("Nebula", { try $0.nebula(binary: nebula, usesAES: false) }),
                ("Nebula", { try $0.nebula(binary: nebula, usesAES: false, routines: 1) }),
                ("`tunnel`", { try $0.tunnel(binary: binary, version: "", keys: keys) }),
                ("wireguard-go", { try $0.wireguardGo(binary: wireguardGo, keys: keys) }),
            ] + baseline(["--aes", "off"])
        let chaChaTable = try table("overload-chacha", suite: "ChaCha20-Poly1305", chaCha, options)
        { run in
            run.lab.processor == nil ? [run.tcp, run.udp] : [run.tcp]
        }
        return [aesTable, chaChaTable]
    }

    private static func table(
        _ name: String, suite: String, _ columns: [Column], _ options: Options,
        workloads: (OverloadRun) -> [Workload]
    ) throws -> Table {
        let tools = try BenchmarkBinaries(binary: options["--binary"]).tools
        let seconds = try options.count("--seconds")
        let parts = try [0, nil].map { (processor: Int?) in
            let comparison = Comparison(processor: processor, tools: tools)
            defer { comparison.remove() }
            // On one core, both of Nebula's configurations have one routine.
            for column in columns
            where processor == nil || !comparison.titles.contains(column.title) {
                try comparison.add(column.title) { lab in
                    try lab.addPair()
                    try lab.startWebServer(in: "b")
                    let candidate = try column.start(lab)
                    let isMesh = ["`up`", Comparison.baseline].contains(column.title)
                    guard !isMesh || candidate.suite == suite.lowercased() else {
                        throw Failure("the mesh uses \(candidate.suite) instead of \(suite)")
                    }
                    try lab.waitUntilReachable(candidate)
                    return (candidate, workloads(OverloadRun(lab: lab, seconds: seconds)))
                }
            }
            return try comparison.table(name, heading: suite, options)
        }
        return Table(name, parts[0].titles, parts.flatMap(\.rows))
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
        let rows = workload.rows.map { label, decimals in
            (label.replacing(",", with: " without UDP offload,", maxReplacements: 1), decimals)
        }
        return Workload(rows: rows) {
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
