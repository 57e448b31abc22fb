import Foundation

/// Measures what one flow leaves to the others on an uplink of 20 Mbit/s with a queue of 1,000 packets.
///
///     sudo swift run -c release --package-path Benchmarks run fairness [--baseline FILE]
///         [--binary .build/release/edgevpn-swift] [--rounds 3] [--seconds 5] [--only TEXT]
///
/// `lan` has no route beyond `hub`, which therefore relays its traffic:
///
///     [lan] ---- [hub] -- uplink -- [router] ---- [far], [other]
struct FairnessRun {
    private let lab: Lab
    private let seconds: Int
    private var addresses: [String: String] = [
        "lan": "192.168.231.2", "far": "192.168.233.1", "other": "192.168.234.1",
    ]

    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: ["--baseline": "", "--rounds": "3", "--seconds": "5", "--only": ""])
        try prepareRun(needing: ["ip", "iperf3", "ping", "tc"])
        let comparison = Comparison(processor: nil, tools: "")
        defer { comparison.remove() }
        let columns =
            [("edgevpn-swift", options["--binary"]), ("No tunnel", "")]
            + (options.has("--baseline") ? [(Comparison.baseline, options["--baseline"])] : [])
        for (title, binary) in columns {
            try comparison.add(title) { lab in
                var run = FairnessRun(lab: lab, seconds: try options.count("--seconds"))
                try run.wire()
                try binary.isEmpty ? run.route() : run.startMesh(binary)
                return (Candidate(name: title, suite: "", target: "", processes: []), run.workloads)
            }
        }
        return [try comparison.table("fairness", options)]
    }

    private func wire() throws {
        for name in ["lan", "hub", "router", "far", "other"] { try lab.addNamespace(name) }
        try lab.wire("hub", "192.168.231.1", "lan", "192.168.231.2")
        for (index, name) in ["hub", "far", "other"].enumerated() {
            try lab.wire(name, "192.168.\(232 + index).1", "router", "192.168.\(232 + index).2")
            try lab.ip(name, "route add default via 192.168.\(232 + index).2")
        }
        try execute(lab.inside("router", ["sysctl", "-w", "net.ipv4.ip_forward=1"]))
        try execute(lab.inside("hub", ["sysctl", "-w", "net.ipv4.ip_forward=0"]))
    }

    private func route() throws {
        try execute(lab.inside("hub", ["sysctl", "-w", "net.ipv4.ip_forward=1"]))
        try lab.ip("lan", "route add default via 192.168.231.1")
        try lab.ip("router", "route add default via 192.168.232.1")
    }

    private mutating func startMesh(_ binary: String) throws {
        let token = try lab.newToken(binary: binary, file: "token")
        for name in ["hub", "lan", "far", "other"] {
            let hub = name == "lan" ? "192.168.231.1" : "192.168.232.1"
            let words =
                lab.nodeArguments(binary: binary, token: token, name: name, port: 7104)
                + (name == "hub" ? [] : ["--peer", hub + ":7104"])
            _ = try lab.start(lab.inside(name, words), log: "node-\(name)")
        }
        for name in addresses.keys {
            addresses[name] = try lab.meshAddress(of: name, binary: binary)
        }
        for (from, to) in [("hub", "lan"), ("hub", "far"), ("hub", "other"), ("lan", "far")] {
            try lab.waitUntilReachable(path(from, to))
        }
    }

    private var workloads: [Workload] {
        let (flood, tcp) = (["-u", "-b", "100M/20", "-l", "1200"], ["-C", "cubic"])
        let pings = [
            ("UDP flood, pings on the LAN", "hub", flood, "lan"),
            ("UDP flood, pings on the uplink", "hub", flood, "other"),
            ("Eight TCP flows, pings on the uplink", "hub", tcp + ["-P", "8"], "other"),
            ("Relayed UDP flood, the relay's pings", "lan", flood, "other"),
        ]
        return pings.map { label, sender, load, target in
            Workload(rows: [("\(label): lost, %", 0), ("\(label): delay, ms", 0)]) { _ in
                try shaped(load: load, from: sender) { try ping(target) }
            }
        } + [
            Workload(label: "Relayed TCP, Mbit/s", decimals: 1) { _ in
                try shaped { try transfer(path("lan", "far"), tcp) }
            },
            Workload(label: "The relay's own TCP beside relayed TCP, Mbit/s", decimals: 1) { _ in
                try shaped(load: tcp, from: "lan") { try transfer(path("hub", "other"), tcp) }
            },
        ]
    }

    private func path(_ from: String, _ to: String) -> Candidate {
        Candidate(
            name: to, suite: "", target: addresses[to] ?? "", processes: [], from: from, to: to)
    }

    /// Runs `measure` with the slow uplink, while `sender` sends iperf3's `load` to `far`.
    private func shaped<Result>(
        load: [String] = [], from sender: String? = nil, _ measure: () throws -> Result
    ) throws -> Result {
        func shape(_ words: String) throws {
            try execute(lab.inside("hub", ["tc", "qdisc"] + words.components(separatedBy: " ")))
        }
        try shape("add dev to-router root handle 1: tbf rate 20mbit burst 128k limit 1000000")
        try shape("add dev to-router parent 1:1 pfifo limit 1000")
        var processes = try ["far", "other"].map {
            try lab.start(lab.inside($0, ["iperf3", "-s"]), log: "iperf3-\($0)")
        }
        defer {
            for process in processes { kill(process, SIGKILL) }
            try? shape("del dev to-router root")
            try? pause(seconds: 0.5)
        }
        try pause(seconds: 0.2)
        if let sender {
            let words = ["iperf3", "-c", path(sender, "far").target, "-t", "600"] + load
            processes.append(try lab.start(lab.inside(sender, words), log: "load"))
            try pause(seconds: 2)
        }
        return try measure()
    }

    private func transfer(_ path: Candidate, _ options: [String]) throws -> Double {
        try lab.steadyRate(path, options, after: 1, seconds: seconds)
    }

    /// Returns the share that was lost, and the median round-trip time.
    private func ping(_ name: String) throws -> [Double] {
        let count = seconds * 20
        let words = [
            "ping", "-n", "-i", "0.05", "-c", "\(count)", "-W", "1", path("hub", name).target,
        ]
        let times = try execute(lab.inside("hub", words), mayFail: true).output
            .split(separator: " ").filter { $0.hasPrefix("time=") }
            .compactMap { Double($0.dropFirst(5)) }
        return [Double(count - times.count) * 100 / Double(count), median(times) ?? .nan]
    }
}
