import Foundation

/// TCP throughput and latency on an emulated link.
struct LinkSample: CustomStringConvertible {
    /// Mbit/s that the receiver counted, for each flow.
    let flows: [Double]
    /// The median ping time under load, in milliseconds.
    let roundTrip: Double

    var megabits: Double { flows.reduce(0, +) }
    var slowestShare: Double { (flows.min() ?? 0) / megabits * 100 }
    var description: String { String(format: "%.1f Mbit/s, %.1f ms", megabits, roundTrip) }
}

extension Lab {
    /// Replaces the veth pair with a router that forwards through the link emulator while it runs:
    ///
    ///     [a] ---- veth ---- [r] ---- veth ---- [b]
    ///                         |
    ///                       link0, benchmark-tools link
    func insertRouter() throws {
        try ip("a", "link delete to-b")
        try addNamespace("r")
        let settings = ["ip_forward=1", "conf.all.rp_filter=0", "conf.default.rp_filter=0"]
        try execute(inside("r", ["sysctl", "-w"] + settings.map { "net.ipv4.\($0)" }))
        for side in Side.allCases {
            let (name, router) = (side.rawValue, "192.168.211.25\(side.number)")
            try wire(name, side.outer, "r", router)
            try ip(name, "route add \(side.other.outer) via \(router)")
            try ip("r", "route add \(side.outer) dev to-\(name)")
            try ip("r", "rule add iif to-\(name) table 7")
            // Do not let a connection reuse the TCP metrics of an earlier one.
            try execute(inside(side, ["sysctl", "-w", "net.ipv4.tcp_no_metrics_save=1"]))
        }
    }

    /// Runs `body` while the router emulates `link`.
    func emulating<Result>(_ link: Link, seed: Int, _ body: () throws -> Result) throws -> Result {
        let rate = Link.megabitsPerSecond
        let numbers = [
            link.isLocal ? rate * 100 : rate, link.buffer, link.roundTrip / 2, link.jitter,
            link.lossPerMillion, seed,
        ]
        let emulator = try CapturedProcess(
            inside("r", [tools, "link", "link0"] + numbers.map { "\($0)" }))
        defer { emulator.stop() }
        try emulator.waitForLine("ready")
        // Make the kernel segment GSO packets before they reach the emulator.
        try ip("r", "link set link0 gso_max_segs 1 txqueuelen 10000 up")
        try ip("r", "route add default dev link0 table 7")
        let queue =
            link.isLocal ? "tbf rate \(rate)mbit burst 32k latency \(link.buffer)ms" : "noqueue"
        try execute(
            inside(.a, "tc qdisc replace dev to-r root \(queue)".components(separatedBy: " ")))
        return try body()
    }

    /// Saturates the link from a to b with TCP and measures ping times under that load.
    func load(_ candidate: Candidate, flows: Int, seconds: Int, congestion: String) throws
        -> LinkSample
    {
        // Use a new server: an earlier one may have lost its final control messages.
        let server = try start(inside(.b, ["iperf3", "-s", "-p", "5202"]), log: "iperf3-link")
        defer { kill(server, SIGKILL) }
        Thread.sleep(forTimeInterval: 0.2)
        let ping = ["ping", "-n", "-i", "0.05", "-w", "\(seconds)", candidate.target]
        let pings = try CapturedProcess(inside(.a, ping))
        let end = try iperf(
            candidate, ["-p", "5202", "-C", congestion, "-P", "\(flows)"], seconds: seconds)
        let rates = (end["streams"] as? [[String: Any]] ?? []).compactMap {
            ($0["receiver"] as? [String: Any])?["bits_per_second"] as? NSNumber
        }
        let times = roundTrips(inPing: String(decoding: try pings.end(), as: UTF8.self))
        guard rates.count == flows, let microseconds = median(times) else {
            throw Failure("\(candidate.name) carried nothing\n" + logs())
        }
        return LinkSample(flows: rates.map { $0.doubleValue / 1e6 }, roundTrip: microseconds / 1000)
    }
}
