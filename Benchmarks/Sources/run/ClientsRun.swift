import Foundation

/// Measures the two kinds of client that have no mesh interface: a rootless node and a guest.
///
///     sudo swift run -c release --package-path Benchmarks run clients [--baseline FILE]
///         [--binary .build/release/edgevpn-swift] [--wireguard-go wireguard-go] [--rounds 3]
///         [--seconds 4] [--only TEXT]
enum ClientsRun {
    private static let link: Link = Link(
        name: "", megabitsPerSecond: 200, roundTrip: 100, buffer: 100)

    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: [
                "--wireguard-go": "wireguard-go", "--baseline": "", "--rounds": "3",
                "--seconds": "4", "--only": "",
            ])
        try prepareRun(needing: ["ip", "iperf3", "nginx", "wg", "wrk", options["--wireguard-go"]])
        return [try rootless(options), try guest(options)]
    }

    /// Compares `--forward` with the kernel's TCP through a mesh interface.
    private static func rootless(_ options: Options) throws -> Table {
        let tools = try BenchmarkBinaries(binary: options["--binary"]).tools
        let comparison = Comparison(processor: nil, tools: tools)
        defer { comparison.remove() }
        let seconds = try options.count("--seconds")
        let forwards = ["--interface", "none", "--forward", "5201:b:5201", "--forward", "80:b:80"]
        let columns = [
            ("Rootless", options["--binary"], forwards),
            ("With an interface", options["--binary"], []),
            (Comparison.baseline, options["--baseline"], forwards),
        ]
        for (title, binary, words) in columns where !binary.isEmpty {
            try comparison.add(title) { lab in
                try lab.addPair()
                try lab.insertRouter()
                try lab.startWebServer(in: "b")
                let mesh = try lab.mesh(binary: binary, version: "", optionsOfA: words)
                let client = Candidate(
                    name: title, suite: "", target: words.isEmpty ? mesh.target : "127.0.0.1",
                    processes: [])
                let transfers = [("Download", ["-R"]), ("Upload", [])].map { label, direction in
                    Workload(label: "\(label), 200 Mbit/s at 100 ms, Mbit/s") { client in
                        try lab.emulating(link, seed: 1) {
                            try lab.steadyRate(client, direction, after: 3, seconds: seconds)
                        }
                    }
                }
                let fast = Workload(label: "Download on a LAN, Mbit/s") {
                    try lab.throughput($0, ["-R"], seconds: seconds) * 1_000
                }
                let requests = Workload(label: "HTTP requests/s, 1,000 connections") {
                    try lab.requestRate(
                        to: "http://\($0.target)/", from: "a", ["-c1000"], seconds: seconds)
                }
                return (client, transfers + [fast, requests])
            }
        }
        return try comparison.table("rootless", options)
    }

    /// Compares a wireguard-go whose other end is a member with one whose other end is wireguard-go.
    private static func guest(_ options: Options) throws -> Table {
        let tools = try BenchmarkBinaries(binary: options["--binary"]).tools
        let comparison = Comparison(processor: nil, tools: tools)
        defer { comparison.remove() }
        let (seconds, wireguardGo) = (try options.count("--seconds"), options["--wireguard-go"])
        let columns =
            [("edgevpn-swift", options["--binary"]), ("wireguard-go", "")]
            + (options.has("--baseline") ? [(Comparison.baseline, options["--baseline"])] : [])
        for (title, binary) in columns {
            try comparison.add(title) { lab in
                try lab.addPair()
                let client =
                    binary.isEmpty
                    ? try lab.wireguardGo(
                        binary: wireguardGo, keys: [.a: KeyPair(), .b: KeyPair()])
                    : try lab.guest(of: binary, wireguardGo: wireguardGo)
                try lab.waitUntilReachable(client)
                let transfers = [("download", ["-R"]), ("upload", [])].map { label, direction in
                    Workload(label: "A guest's \(label), Mbit/s") {
                        try lab.steadyRate($0, direction, after: 1, seconds: seconds)
                    }
                }
                return (client, transfers)
            }
        }
        return try comparison.table("guests", options)
    }
}

extension Lab {
    /// Starts a mesh, and connects wireguard-go in a third namespace as a guest of b.
    fileprivate func guest(of binary: String, wireguardGo: String) throws -> Candidate {
        let target = try mesh(binary: binary, version: "").target
        let (file, device) = (directory + "/guest.conf", "wgo-\(name)g".short)
        try addNamespace("g")
        try wire("g", "192.168.212.1", "b", "192.168.212.2")
        try execute([
            binary, "guest", "add", "phone", "--file", file, "--endpoint", "192.168.212.2:7103",
            "--api", api("b"),
        ])
        let lines = Machine.text(file).components(separatedBy: "\n")
        let ofWGQuick = lines.filter { $0.contains(#/^(Address|DNS|MTU) /#) }
        guard let address = ofWGQuick.joined().firstMatch(of: /Address = ([\d.]+)/)?.1 else {
            throw Failure("the guest's configuration has no IPv4 address")
        }
        try write(lines.filter { !ofWGQuick.contains($0) }.joined(separator: "\n"), to: file)
        _ = try start(inside("g", [wireguardGo, "--foreground", device]), log: "guest")
        try pause(seconds: 1)
        try execute(inside("g", ["wg", "setconf", device, file]))
        try ip("g", "address add \(address) peer \(target) dev \(device)")
        try ip("g", "link set \(device) mtu 1420 up")
        return Candidate(name: "guest", suite: "", target: target, processes: [], from: "g")
    }
}
