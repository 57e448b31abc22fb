import Foundation
import Synchronization

/// A core router with delay and loss, and a model of a large DHT. Many meshes share it.
///
///     [dht 80.0.0.0/6] --- [core] ---- [a home's router 46.X.Y.2]
///                            |
///                          link0, benchmark-tools link
final class Internet: @unchecked Sendable {
    let lab: Lab
    /// A hosts file in which the DHT's well-known routers have the address of its router.
    let hostsFile: String
    private let lastNetwork: Mutex<Int> = Mutex(0)

    static let dhtNetwork: String = "80.0.0.0/6"
    private static let dhtRouter: String = "83.255.0.2"
    static let roundTripMilliseconds: Int = 50
    static let lossPerMillion: Int = 20_000

    init(suffix: String, validIDPercent: Int, tools: String) throws {
        lab = try Lab(suffix: suffix, tools: tools)
        hostsFile = "\(lab.directory)/hosts"
        do {
            try startCore()
            try startDHT(validIDPercent: validIDPercent)
        } catch {
            lab.remove()
            throw error
        }
    }

    var core: String { lab.space("core") }

    /// Returns the first three bytes of an unused /24.
    func newNetwork() -> String {
        let number = lastNetwork.withLock { last in
            last += 1
            return last
        }
        return "46.\(number / 256).\(number % 256)"
    }

    private func startCore() throws {
        try lab.addNamespace("core")
        let settings = ["ip_forward=1", "conf.all.rp_filter=0", "conf.default.rp_filter=0"]
        try execute(lab.inside("core", ["sysctl", "-w"] + settings.map { "net.ipv4.\($0)" }))
        let link = [10_000, 1_000, Self.roundTripMilliseconds / 2, 0, Self.lossPerMillion, 1]
        try start(
            [lab.tools, "link", "link0"] + link.map { "\($0)" }, in: "core", log: "link")
        try lab.ip("core", "link set link0 gso_max_segs 1 txqueuelen 10000 up")
        // Every packet passes the emulator once. An opener's TTL ends here, as on a long route.
        try lab.ip("core", "route add default dev link0 table 7")
        try lab.ip("core", "rule add not iif link0 table 7")
        try lab.ip("core", "rule add iif lo table main")
        let depth =
            "table ip depth { chain in { type filter hook forward priority 0; ip ttl < 9 drop; }; }"
        try execute(lab.inside("core", ["nft", depth]))
    }

    private func startDHT(validIDPercent: Int) throws {
        try lab.addNamespace("dht")
        try lab.wire("core", "45.18.0.1", "dht", "45.18.0.2")
        try lab.ip("dht", "route add default via 45.18.0.1")
        try lab.ip("core", "route add \(Self.dhtNetwork) via 45.18.0.2")
        try lab.ip("dht", "route add local \(Self.dhtNetwork) dev lo")
        let routers =
            "dht.libtorrent.org dht.transmissionbt.com router.bt.ouinet.work relay.pkarr.org"
        try lab.write("127.0.0.1 localhost\n\(Self.dhtRouter) \(routers)\n", to: hostsFile)
        // A node reads it after dropping its privileges.
        chmod(hostsFile, 0o644)
        let script = URL(filePath: #filePath).appending(path: "../../../../large_dht.py")
        let arguments = [Self.dhtNetwork, Self.dhtRouter, "\(validIDPercent)"]
        try start(
            ["/usr/bin/python3", script.standardized.path] + arguments, in: "dht", log: "dht")
    }

    /// Starts a program and waits until it prints "ready". It stands for many other machines, so it
    /// gets priority: with the CPU share of one node, the link would queue packets for seconds.
    private func start(_ words: [String], in space: String, log: String) throws {
        _ = try lab.start(lab.inside(space, ["nice", "-n", "-20"] + words), log: log)
        for _ in 0..<600 {
            if Machine.text("\(lab.directory)/\(log).log").contains("ready\n") { return }
            try pause(seconds: 0.2)
        }
        throw Failure("\(words[0]) does not start\n" + lab.logs())
    }
}
