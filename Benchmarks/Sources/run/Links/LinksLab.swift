import Foundation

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
        let rate = link.megabitsPerSecond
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
}
