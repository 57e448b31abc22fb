import DNS
import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

@Suite("Live settings", .needsReleaseBuild)
struct LiveSettingsTests {
    private static let machines: Int = 4
    /// Machines 0 and 1 keep their names, because a running node follows its exit node's identity.
    private static let names: [String] = ["n0", "n1", "n2", "n3", "web", "db"]

    /// Changes one setting. Each machine has its own subnets, so that no next hop is a matter of
    /// history.
    private func change(
        _ settings: inout NodeSettings, of index: Int, _ random: inout SeededGenerator
    ) {
        func pick<Value>(_ values: [Value]) -> Value {
            values[Int.random(in: values.indices, using: &random)]
        }
        let own = (0..<3).compactMap { IPPrefix("172.2\(index).\($0).0/24") }
        switch pick(Array(0..<10)) {
        case 0: if index > 1 { settings.hostname = pick(Array(Self.names[2...])) }
        case 1: settings.offeredNetworks = own.filter { _ in pick([true, true, false]) }
        case 2: settings.mappedNetworks[own[0]] = pick([nil, IPPrefix("192.168.9.0/24")])
        case 3:
            settings.acceptedNetworks = pick([[], ["172.16.0.0/12"], ["172.20.0.0/15"]])
                .compactMap { IPPrefix($0) }
        case 4:
            let server = SocketAddress(ip: own[1].address, port: 53)
            settings.networkResolvers = pick([[], ["site\(index).example"]])
                .compactMap { NetworkResolver(suffix: $0, server: server) }
        case 5: settings.offersExit = index < 2 && pick([true, true, false])
        case 6: if index > 1 { settings.exitNode = pick([nil, "n0", "n1", "unknown"]) }
        case 7: settings.exitFallback = pick(ExitFallback.allCases)
        case 8: settings.relay = pick([.off, .limited(bytesPerSecond: 1_250_000), .unlimited])
        default:
            settings.portGuessing = pick([.on, .auto])
            if index > 0 { settings.usesLocalDiscovery = pick([true, false]) }
        }
    }

    /// Everything that a node publishes, and gives to the packet threads, the host and DNS.
    private func observe(_ world: Simulation, _ index: Int) throws -> [String] {
        let node = try #require(world.node(of: index))
        let status = try #require(world.status(of: index))
        var lines = [
            "\(node.internetPath)", "\(String(describing: status.exit))", "\(status.routes)",
            "\(node.routedSubnets)", "\(node.nameRoutes)", "\(node.configuration.relay)",
        ]
        for (id, name) in node.hostnames.sorted(by: { $0.key < $1.key }) {
            var facts = node.machines.facts(of: id)
            // The claim records when the hostname was taken.
            facts[.hostnameClaim] = nil
            lines.append("\(name) \(facts.encoded)")
        }
        lines += node.forwarding.map { "\($0.prefixes) \($0.exitPrefixes) \($0.standbyPrefixes)" }
        for name in Self.names {
            let question = DNSQuestion(try #require(DNSName("\(name).\(node.names.zone)")), .aaaa)
            lines.append("\(name) \(node.names.answer(question)?.answers ?? [])")
        }
        return lines
    }

    private func sessions(_ world: Simulation) -> [[UInt32?]] {
        (0..<Self.machines).map { world.node(of: $0)?.forwarding.map(\.sending?.localIndex) ?? [] }
    }

    @Test(
        "Random changes keep every session, and end like a fresh start with the final settings",
        arguments: UInt64(1)...12)
    func randomChanges(seed: UInt64) throws {
        let options = SimulationOptions(seed: seed, machines: Self.machines)
        let (live, fresh) = (Simulation(options: options), Simulation(options: options))
        live.run(until: live.now + .seconds(15))
        try #require(live.isFullyConnected)
        let before = sessions(live)
        var random = SeededGenerator(seed: seed)
        // All of this happens before the first rekeying.
        for _ in 0..<120 {
            let index = Int.random(in: 0..<Self.machines, using: &random)
            var same = random
            fresh.changeSettings(of: index) { change(&$0, of: index, &same) }
            live.changeSettings(of: index) { change(&$0, of: index, &random) }
            live.run(until: live.now + random.duration(in: .zero...(.milliseconds(600))))
            try #require(live.isFullyConnected, "\(live.traceTail())")
        }
        live.run(until: live.now + .seconds(2))
        // A contested hostname stays with its first holder, which a fresh start does not have.
        if live.status(of: 2)?.names.values.contains(where: { $0.contains("-") }) == true {
            for world in [live, fresh] { world.changeSettings(of: 3) { $0.hostname = "other" } }
        }
        live.run(until: live.now + .seconds(15))
        fresh.run(until: live.now)
        #expect(sessions(live) == before)
        #expect(live.safetyViolations == [])
        for index in 0..<Self.machines {
            #expect(try observe(live, index) == observe(fresh, index), "n\(index)")
        }
    }

    @Test(
        "A change of the exit node takes one input, with no direct path in between",
        arguments: ExitFallback.allCases)
    func switchingExitNodes(fallback: ExitFallback) throws {
        var options = SimulationOptions(seed: 7, machines: 3)
        options.exits = [1, 2]
        options.exitFallback = fallback
        let world = Simulation(options: options)
        world.run(until: world.now + .seconds(15))
        for exit in [1, 2, 1] {
            world.changeSettings(of: 0) { $0.exitNode = "n\(exit)" }
            let status = try #require(world.status(of: exit))
            let addresses = [status.ipv6, try #require(status.ipv4)]
            #expect(world.node(of: 0)?.internetPath == .mesh([.ipv4, .ipv6], exit: addresses))
        }
    }

    @Test("A hostname has an AAAA record on every node only while its machine has IPv6")
    func disabledIPv6() throws {
        let world = Simulation(options: SimulationOptions(seed: 7, machines: 3))
        world.run(until: world.now + .seconds(15))
        for isLacking in [true, false] {
            world.inject(.lacksIPv6(isLacking), into: 1)
            world.run(until: world.now + .seconds(2))
            for index in 0..<3 {
                let names = try #require(world.node(of: index)).names
                func count(_ host: String, _ type: RecordType) throws -> Int? {
                    let name = try #require(DNSName("\(host).\(names.zone)"))
                    return names.answer(DNSQuestion(name, type))?.answers.count
                }
                #expect(try count("n1", .aaaa) == (isLacking ? 0 : 1), "n\(index)")
                #expect(try count("n1", .a) == 1, "n\(index)")
                #expect(try count("n2", .aaaa) == 1, "n\(index)")
            }
        }
    }

    @Test("Peers start and stop using a relay that is turned on and off")
    func relay() {
        let world = Simulation(options: SimulationOptions(seed: 7, machines: 3))
        world.separate([0, 1])
        world.changeSettings(of: 2) { $0.relay = .off }
        #expect(!world.run(until: world.now + .seconds(30)) { $0.isFullyConnected })
        world.changeSettings(of: 2) { $0.relay = .unlimited }
        #expect(world.run(until: world.now + .seconds(60)) { $0.isFullyConnected })
        #expect(world.node(of: 2)?.relaying.carried.count == 1)
        world.changeSettings(of: 2) { $0.relay = .off }
        #expect(world.node(of: 2)?.relaying.carried == [])
    }

    @Test("Multicast DNS finds a member once it is on, and sends nothing once it is off")
    func localDiscovery() {
        let world = Simulation(options: SimulationOptions(seed: 7, machines: 2))
        world.changeSettings(of: 0) { $0.usesLocalDiscovery = false }
        #expect(!world.run(until: world.now + .seconds(30)) { $0.isFullyConnected })
        world.changeSettings(of: 0) { $0.usesLocalDiscovery = true }
        #expect(world.run(until: world.now + .seconds(10)) { $0.isFullyConnected })
        world.changeSettings(of: 0) { $0.usesLocalDiscovery = false }
        let sent = world.traffic[0].bytesByKind[0]
        world.run(until: world.now + .seconds(300))
        #expect(world.traffic[0].bytesByKind[0] == sent && world.isFullyConnected)
    }

    @Test("A peer that is no longer configured gets no more hellos")
    func removedPeer() {
        var options = SimulationOptions(seed: 7, machines: 1)
        options.usesLocalDiscovery = false
        let world = Simulation(options: options)
        func sentInOneMinute() -> Int {
            let before = world.traffic[0].datagrams
            world.run(until: world.now + .seconds(60))
            return world.traffic[0].datagrams - before
        }
        #expect(sentInOneMinute() == 0)
        world.inject(.candidates([SocketAddress(ip: .v4(0xC0A8_0063), port: 7_000)]), into: 0)
        #expect(sentInOneMinute() > 0 && sentInOneMinute() > 0)
        world.inject(.candidates([]), into: 0)
        #expect(sentInOneMinute() == 0)
    }
}
