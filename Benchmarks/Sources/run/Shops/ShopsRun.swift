import Foundation

/// Measures `doctor --mesh` for a user without root, first with healthy shops and then with three faults.
///
///     sudo swift run -c release --package-path Benchmarks run shops [--binary FILE]
///         [--shops 30] [--clusters 4] [--seconds 40] [--settle 120]
///
/// Each shop is a mesh with a node on the hub. The first ones have three etcd servers, and the others
/// two machines without a cluster.
struct ShopsRun {
    private let chain: Chain
    /// Probes slow down once the membership has been stable for a while.
    private let settlingTime: Double
    private var lab: Lab { chain.lab }
    private var home: String { "\(lab.directory)/laptop" }
    /// The laptop has its own copy, so that it shares no memory with the shops.
    private var laptopBinary: String { "\(home)/edgevpn-swift" }

    static func run(_ arguments: [String]) throws -> [Table] {
        let options = try Options(
            arguments,
            defaults: ["--shops": "30", "--clusters": "4", "--seconds": "40", "--settle": "120"])
        let count = try options.count("--shops")
        let clusters = try options.count("--clusters")
        let seconds = Double(try options.count("--seconds"))
        guard (4...200).contains(count), clusters >= 2 else {
            throw Failure("use 4 to 200 shops, and at least 2 clusters")
        }
        try prepareRun(needing: ["etcd", "ip", "nft", "setpriv"])
        let programs = try BenchmarkBinaries(binary: options["--binary"])
        let lab = try Lab(processor: nil, tools: programs.tools)
        defer { lab.remove() }
        let run = ShopsRun(
            chain: try Chain(lab), settlingTime: Double(try options.count("--settle")))
        try run.addLaptop(binary: programs.binary)
        let hubs = try (1...count).map {
            try run.addShop($0, hasCluster: $0 <= clusters, binary: programs.binary)
        }
        var idle = [try run.measureIdle("Before the first visit", hubs: hubs, for: seconds)]
        for shop in 1...count {
            let add =
                "mesh add shop\(shop) --token-file \(run.token(of: shop)) --hostname laptop --yes"
            try execute(run.onLaptop(add))
        }
        var visits = try [3, max(count / 3, 3), count].map {
            try run.measureDoctor(count - $0 + 1...count, expecting: [:])
        }
        idle.append(try run.measureIdle("After the visits", hubs: hubs, for: seconds))
        visits.append(try run.measureDoctor(1...count, expecting: run.addFaults()))
        let visitTitles = [
            "Meshes", "Faults", "Time, s", "CPU time, s", "Peak memory (PSS), MB",
            "Uplink, kB a shop",
        ]
        let idleTitles = [
            "For each shop", "Uplink, MB a day", "Hub's memory (PSS), MB", "Hub's CPU, % of a core",
        ]
        return [Table("shops-doctor", visitTitles, visits), Table("shops-idle", idleTitles, idle)]
    }

    private func addLaptop(binary: String) throws {
        try chain.addSite(0, machines: 1)
        try execute(["chmod", "755", lab.directory])
        try execute(["install", "-d", "-o", "65534", home])
        try execute(["install", binary, laptopBinary])
    }

    private func onLaptop(_ command: String) -> [String] {
        let user = "setpriv --reuid 65534 --regid 65534 --clear-groups env -i HOME=\(home)"
        return lab.inside(
            Chain.machine(1, at: 0),
            "\(user) \(laptopBinary) \(command)".components(separatedBy: " "))
    }

    private func token(of shop: Int) -> String { "\(home)/shop\(shop).token" }

    /// - Returns: the process of the shop's node on the hub.
    private func addShop(_ shop: Int, hasCluster: Bool, binary: String) throws -> Int32 {
        let port = 7_000 + shop
        let policy = hasCluster ? "--nodes 3" : "--no-bootstrap"
        let made = try execute(
            onLaptop(
                "token new \(policy) --dht off --cidr 10.1.0.0/16 --peer \(Chain.hubAddress):\(port)"
            ))
        try made.output.split(separator: "\n").filter { $0.hasPrefix("evpn1") }.joined()
            .write(toFile: token(of: shop), atomically: false, encoding: .utf8)
        func start(_ hostname: String, in space: String, _ options: String) throws -> Int32 {
            let name = "shop\(shop)-\(hostname)"
            let command =
                "up --token-file \(token(of: shop)) --state-dir \(lab.directory)/\(name) "
                + "--hostname \(hostname) --api \(lab.api(name)) --dns off \(options)"
            return try lab.start(
                lab.inside(space, [binary] + command.components(separatedBy: " ")), log: name)
        }
        let hub = try start("hub", in: "hub", "--interface none --no-mdns --listen \(port)")
        let tills = hasCluster ? 3 : 2
        try chain.addSite(shop, machines: tills)
        for till in 1...tills {
            _ = try start(
                "till\(till)", in: Chain.machine(till, at: shop),
                "--dns-integration off --cluster \(hasCluster ? "etcd" : "none")")
        }
        return hub
    }

    /// A dead server, a lost quorum and a cut uplink.
    ///
    /// - Returns: the status that each affected mesh must get.
    private func addFaults() throws -> [String: String] {
        try chain.disconnect(machine: 3, at: 1)
        for till in [2, 3] { try chain.disconnect(machine: till, at: 2) }
        try chain.cutUplink(of: 3)
        Thread.sleep(forTimeInterval: 15)
        return ["shop1": "problem", "shop2": "problem", "shop3": "unreachable"]
    }

    private func measureIdle(_ title: String, hubs: [Int32], for seconds: Double) throws -> [String]
    {
        try pause(seconds: settlingTime)
        let start = Date()
        let bytes = try meanUplinkBytes(1...hubs.count)
        let before = ProcessFamily(of: hubs)
        Thread.sleep(forTimeInterval: seconds)
        let elapsed = Date().timeIntervalSince(start)
        let rate = (try meanUplinkBytes(1...hubs.count) - bytes) / elapsed
        let after = ProcessFamily(of: hubs)
        let hubCosts = [
            after.megabytes("Pss"), (after.cpuSeconds - before.cpuSeconds) / elapsed * 100,
        ]
        return [title]
            + ([rate * 0.0864] + hubCosts.map { $0 / Double(hubs.count) }).map {
                String(format: "%.2f", $0)
            }
    }

    private func meanUplinkBytes(_ shops: ClosedRange<Int>) throws -> Double {
        try shops.map(chain.uplinkBytes).reduce(0, +) / Double(shops.count)
    }

    private struct MeshResult: Decodable {
        let mesh: String
        let status: String
        let problems: [String]
    }

    private func measureDoctor(_ shops: ClosedRange<Int>, expecting faults: [String: String]) throws
        -> [String]
    {
        let log = "\(lab.directory)/doctor.json"
        let bytes = try meanUplinkBytes(shops)
        let names = shops.map { "shop\($0)" }.joined(separator: ",")
        let start = Date()
        let doctor = try launch(onLaptop("doctor --json --mesh \(names)"), log: log)
        var memory = 0.0
        var cpuSeconds = 0.0
        while doctor.isRunning {
            let family = ProcessFamily(of: [doctor.processIdentifier])
            memory = max(memory, family.megabytes("Pss"))
            cpuSeconds = max(cpuSeconds, family.cpuSeconds)
            Thread.sleep(forTimeInterval: 0.2)
        }
        let elapsed = Date().timeIntervalSince(start)
        let results = try JSONDecoder().decode(
            [MeshResult].self, from: Data(Machine.text(log).utf8))
        let wrong = results.filter { $0.status != faults[$0.mesh] ?? "ok" }
        guard wrong.isEmpty, results.count == shops.count else {
            throw Failure("wrong results: \(wrong)")
        }
        let figures = [elapsed, cpuSeconds, memory, (try meanUplinkBytes(shops) - bytes) / 1_000]
        return ["\(shops.count)", "\(faults.count)"] + figures.map { String(format: "%.1f", $0) }
    }
}
