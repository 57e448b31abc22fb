import Cryptography
import Foundation
import Membership
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

/// Homes behind routers, with a default token: no configured peer, and no member with a public address.
@Suite("Sites without a hub", .needsReleaseBuild)
struct SitesWithoutHubTests {
    private static let seeds: Range<UInt64> = 0..<UInt64(setting("MEETING_SEEDS", default: 2))
    private static let never: Duration = .seconds(10_000_000)

    /// Returns a simulation in which only the first home's machines start.
    ///
    /// - Parameter homes: the router and the number of machines of each home. Its site has the index
    ///   of its first machine.
    private func simulate(
        _ homes: [(nat: SimulatedNAT?, machines: Int)], seed: UInt64,
        configure: (inout SimulationOptions) -> Void = { _ in }
    ) -> Simulation {
        var options = SimulationOptions(seed: seed, machines: homes.reduce(0) { $0 + $1.machines })
        options.usesPublicDHT = true
        options.wallClockOffset = Int64(seed * 617 % 3_600)
        for home in homes {
            let first = options.nats.count
            for index in first..<first + home.machines {
                options.nats.append(home.nat)
                if index > first { options.sharedLANs[index] = first }
                if first > 0 { options.startDelays[index] = Self.never }
            }
        }
        configure(&options)
        let world = Simulation(options: options)
        world.network.setUplinks(delay: .milliseconds(25), loss: 0.01)
        return world
    }

    private func start(_ machines: some Sequence<Int>, in world: Simulation, after seconds: Int) {
        world.run(until: world.now + .seconds(seconds))
        for index in machines { world.crash(index, downTime: .zero) }
    }

    /// Requires that each machine of `near` can ping each machine of `far`.
    private func requireMeeting(
        _ near: [Int], _ far: [Int], in world: Simulation, within seconds: Int = 60,
        sourceLocation: SourceLocation = #_sourceLocation, test: String = #function
    ) throws {
        let pairs = near.flatMap { source in far.filter { $0 != source }.map { (source, $0) } }
        let time = try #require(
            world.timeUntilPingsPass(pairs, limit: .seconds(seconds)),
            "\(world.traceTail(40))", sourceLocation: sourceLocation)
        print("measured: \(test) met after \(time)")
        #expect(world.violations == [], sourceLocation: sourceLocation)
    }

    private func problem(on index: Int, in world: Simulation) -> Diagnostic? {
        guard var status = world.status(of: index) else { return nil }
        world.node(of: index)?.findings.add(to: &status)
        return status.diagnostics.first { $0.has(.peerNotReached) }
    }

    private func dailyDHTBytes(of site: Int, in world: Simulation, hours: Int) -> Int {
        let before = world.network.dhtBytes(ofSite: site)
        world.run(until: world.now + .seconds(3_600 * hours))
        let bytes = (world.network.dhtBytes(ofSite: site) - before) * 24 / hours
        print("measured: site \(site) uses \(bytes) bytes a day in the DHT")
        return bytes
    }

    @Test(
        "A machine that is installed later meets a home, behind every pair of routers that allows it",
        arguments: [
            [.portRestricted, .portRestricted], [.portRestricted, .symmetric],
            [.symmetric, .portRestricted], [.doubleNAT, .symmetricSequential],
            [.firewall, .fullCone],
        ] as [[SimulatedNAT]], seeds)
    func latecomer(routers: [SimulatedNAT], seed: UInt64) throws {
        let world = simulate([(routers[0], 2), (routers[1], 1)], seed: seed)
        start([2], in: world, after: 90)
        try requireMeeting([2], [0, 1], in: world)
    }

    @Test(
        "Two homes meet although their routers accept unsolicited packets", arguments: [0, 300],
        seeds
    )
    func plainMasquerade(gap: Int, seed: UInt64) throws {
        let world = simulate([(.portRestricted, 2), (.portRestricted, 2)], seed: seed) {
            $0.routersAcceptInput = true
        }
        start([2, 3], in: world, after: gap)
        try requireMeeting([2, 3], [0, 1], in: world)
    }

    @Test("Two homes meet although their carriers map them into blocks of ports", arguments: seeds)
    func portBlocks(seed: UInt64) throws {
        let world = simulate([(.doubleNAT, 1), (.doubleNAT, 1)], seed: seed) {
            $0.routersAcceptInput = true
            $0.portBlock = 4_096..<6_144
        }
        start([1], in: world, after: 20)
        try requireMeeting([1], [0], in: world)
    }

    @Test(
        "Two sites with random ports connect although each first met another home", arguments: seeds
    )
    func commonRelay(seed: UInt64) throws {
        let world = simulate(
            [(.portRestricted, 1), (.portRestricted, 1), (.symmetric, 1), (.symmetric, 1)],
            seed: seed)
        world.network.cutSites([(2, 1), (3, 0)])
        start(1...3, in: world, after: 10)
        try requireMeeting([2, 3], [0, 1], in: world, within: 90)
        world.network.cutSites([])
        try requireMeeting([2], [3], in: world, within: 120)
    }

    @Test(
        "Every pair of 19 machines connects, although half of the sites have random ports",
        arguments: seeds)
    func manySitesWithRandomPorts(seed: UInt64) throws {
        let homes = (0..<10).map { site -> (SimulatedNAT?, Int) in
            (site.isMultiple(of: 2) ? .portRestricted : .symmetric, site == 9 ? 1 : 2)
        }
        let world = simulate(homes, seed: seed)
        start(2..<19, in: world, after: 10)
        try requireMeeting(Array(2..<19), [0], in: world, within: 120)
        try requireMeeting(Array(0..<19), Array(0..<19), in: world)
    }

    @Test(
        "Every pair of machines in two homes connects, also after a new public address",
        arguments: [.portRestricted, .symmetric] as [SimulatedNAT], seeds)
    func newPublicAddress(router: SimulatedNAT, seed: UInt64) throws {
        let world = simulate([(.portRestricted, 2), (router, 2)], seed: seed)
        start([2, 3], in: world, after: 240)
        try requireMeeting([2, 3], [0, 1], in: world)
        for site in [0, 2] {
            world.run(until: world.now + .seconds(300))
            world.rebootRouter(of: site, renumbering: true)
            try requireMeeting([2, 3], [0, 1], in: world)
        }
    }

    /// From ten machines on, a node has sessions only with its neighbors.
    @Test("Any two machines of a larger mesh connect on demand")
    func largerMesh() throws {
        let world = simulate(Array(repeating: (.portRestricted, 4), count: 4), seed: 6)
        start(4..<16, in: world, after: 30)
        try requireMeeting([4, 8, 12], [0], in: world)
        world.run(until: world.now + .seconds(400))
        try requireMeeting([1, 2, 3], [7, 10, 13, 15], in: world)
    }

    /// A join request is such a request. No IP packet precedes it.
    @Test("A request reaches a member that is not a neighbor, although no member relays")
    func requestToDistantMember() throws {
        let world = simulate(Array(repeating: (.portRestricted, 1), count: 16), seed: 6)
        start(1..<16, in: world, after: 30)
        try requireMeeting(Array(1..<16), [0], in: world, within: 300)
        for index in 0..<16 { world.changeSettings(of: index) { $0.relay = .off } }
        world.run(until: world.now + .seconds(900))
        let members = try #require(world.node(of: 1)).members
        let distant = try #require(
            try (2..<16).map(world.id(of:)).first {
                members[$0]?.state == .alive && members[$0]?.isConnected == false
            })
        let pongs = world.pongs(of: 1)
        world.inject(.command(.ping(id: 1, distant)), into: 1)
        try world.require("the member responds", within: 120) { $0.pongs(of: 1) > pongs }
    }

    @Test("A request for a member without any path expires, and ends the search for that member")
    func requestWithoutPath() throws {
        let world = simulate([(.portRestricted, 8), (.portRestricted, 8)], seed: 6)
        start(8..<16, in: world, after: 0)
        try requireMeeting([8], [0], in: world)
        world.run(until: world.now + .seconds(60))
        let pairs = try (0..<8).flatMap { near in try (8..<16).map { (near, try world.id(of: $0)) }
        }
        let (near, far) = try #require(
            pairs.first { world.node(of: $0)?.members[$1].map { $0.endpoint == nil } == true })
        world.network.cutSites([(0, 8)])
        world.inject(.command(.ping(id: 1, far)), into: near)
        #expect(world.node(of: near)?.members[far]?.hasQueuedTraffic == true)
        try world.require("the request expires", within: 120) {
            $0.node(of: near)?.members[far]?.hasQueuedTraffic == false
        }
    }

    @Test("Three homes meet after a power cut from which the modems return late", arguments: seeds)
    func powerCut(seed: UInt64) throws {
        let world = simulate(
            [(.portRestricted, 2), (.portRestricted, 2), (.doubleNAT, 1)], seed: seed)
        start(2...4, in: world, after: 30)
        try requireMeeting([2, 3, 4], [0, 1], in: world)
        world.run(until: world.now + .seconds(700))
        world.network.offlineSites = [0, 2, 4]
        for index in 0...4 { world.crash(index, downTime: .seconds(60)) }
        for site in [0, 2, 4] {
            world.run(until: world.now + .seconds(100))
            world.rebootRouter(of: site, renumbering: true)
            world.network.offlineSites.remove(site)
        }
        try requireMeeting([4, 2, 3], [0, 1], in: world)
    }

    @Test("Two homes meet while the slots change", arguments: [-8, -2, 0, 3] as [Int64])
    func changeOfHour(secondsPastTheHour: Int64) throws {
        // The simulation starts 801 s into an hour.
        let world = simulate([(.portRestricted, 2), (.portRestricted, 1)], seed: 3) {
            $0.wallClockOffset = 3_600 - 801 - 900 + secondsPastTheHour
        }
        start([2], in: world, after: 900)
        try requireMeeting([2], [0, 1], in: world)
    }

    @Test(
        "An invited machine joins a mesh whose token is closed",
        arguments: [.portRestricted, .symmetric] as [SimulatedNAT], seeds)
    func invitation(router: SimulatedNAT, seed: UInt64) throws {
        let world = simulate([(.portRestricted, 2), (router, 1)], seed: seed)
        world.run(until: world.now + .seconds(20))
        let members = try [0, 1].map(world.id(of:))
        try world.administer {
            try $0.close(
                .token, keeping: Dictionary(members.map { ($0, .token) }) { $1 },
                secret: SecretBytes(copying: [UInt8](repeating: 1, count: 32)))
        }
        world.run(until: world.now + .seconds(200))
        let issuer = SigningKey(seed: SecretBytes(copying: [UInt8](repeating: 2, count: 32)))
        try world.administer {
            try $0.invite(issuer: issuer.publicKey, uses: 1, lifetime: nil, sponsors: [members[0]])
        }
        world.run(until: world.now + .seconds(100))
        let token = try #require(world.node(of: 0)).configuration.token
        world.start(2, with: token.invitation(issuerKey: issuer, owner: token.root))
        try requireMeeting([2], [0, 1], in: world)
    }

    @Test("A closed token gets no reply from a site")
    func closedToken() throws {
        let world = simulate([(.portRestricted, 2), (.portRestricted, 1)], seed: 1)
        world.run(until: world.now + .seconds(20))
        let members = try [0, 1].map(world.id(of:))
        try world.administer {
            try $0.close(
                .token, keeping: Dictionary(members.map { ($0, .token) }) { $1 },
                secret: SecretBytes(copying: [UInt8](repeating: 1, count: 32)))
        }
        start([2], in: world, after: 100)
        func knocks() -> [UInt64] { (0...1).map { world.status(of: $0)?.sentBytes["knock"] ?? 0 } }
        let before = knocks()
        world.run(until: world.now + .seconds(120))
        #expect(knocks() == before)
    }

    @Test("Both sites report two routers with random ports, until one machine is switched off")
    func randomPortsOnBothSides() throws {
        let world = simulate([(.symmetric, 2), (.symmetric, 1)], seed: 1)
        start([2], in: world, after: 90)
        func home() -> Diagnostic? { problem(on: 0, in: world) ?? problem(on: 1, in: world) }
        try world.require("both report it", within: 45) { _ in
            home() != nil && problem(on: 2, in: world) != nil
        }
        try world.require("every machine of the home reports it", within: 30) { world in
            [0, 1].allSatisfy { problem(on: $0, in: world) != nil }
        }
        let finding = try #require(problem(on: 2, in: world))
        #expect(finding.level == .problem)
        #expect(finding.text.contains("45.18.1.2") && finding.text.contains("random port"))
        #expect(finding.remedy.text.contains("forward UDP port 41641"))
        #expect(!world.run(until: world.now + .seconds(600)) { _ in home() == nil })
        world.crash(2)
        try world.require("the report ends", within: 900) { _ in home() == nil }
    }

    @Test("A revoked machine that hole punching does not reach is no problem")
    func unreachedRevokedMachine() throws {
        let world = simulate([(.symmetric, 1), (.symmetric, 1)], seed: 1)
        start([1], in: world, after: 90)
        try world.require("it is reported", within: 90) { problem(on: 0, in: $0) != nil }
        let revoked = try world.id(of: 1)
        try world.administer {
            try $0.withdraw(
                [revoked], secret: SecretBytes(copying: [UInt8](repeating: 1, count: 32)))
        }
        #expect(problem(on: 0, in: world) == nil)
        #expect(!world.run(until: world.now + .seconds(600)) { problem(on: 0, in: $0) != nil })
    }

    @Test("With birthday punching off, a node guesses no ports and reports that")
    func portGuessingIsOff() throws {
        let world = simulate([(.portRestricted, 1), (.symmetric, 1)], seed: 1)
        world.changeSettings(of: 0) { $0.portGuessing = .off }
        start([1], in: world, after: 30)
        try world.require("it is reported", within: 45) { problem(on: 1, in: $0) != nil }
        #expect(problem(on: 1, in: world)?.text.contains("birthday punching is off") == true)
        #expect(world.status(of: 0)?.sentBytes["knock"] ?? 0 < 5_000)
    }

    @Test(
        "An idle site of three machines stays within its budget, and still lets a newcomer in",
        arguments: [.portRestricted, .symmetric] as [SimulatedNAT], [false, true])
    func idleSite(router: SimulatedNAT, isMetered: Bool) throws {
        let world = simulate([(router, 3), (.portRestricted, 1)], seed: 2)
        for index in 0...2 { world.changeSettings(of: index) { $0.isMetered = isMetered } }
        world.run(until: world.now + .seconds(300))
        #expect(dailyDHTBytes(of: 0, in: world, hours: 2) <= (isMetered ? 8 : 25) * 1_000_000)
        start([3], in: world, after: 0)
        try requireMeeting([3], [0, 1, 2], in: world, within: isMetered ? 180 : 60)
    }

    /// The other member's lookups query that node, which opens its NAT for the hello.
    @Test("A hello from a member that also serves the DHT does not make a node count as reachable")
    func memberInTheDHT() throws {
        for seed in UInt64(0)..<6 {
            let world = simulate([(.portRestricted, 1), (.firewall, 1)], seed: seed)
            start([1], in: world, after: 0)
            try requireMeeting([1], [0], in: world)
            world.run(until: world.now + .seconds(30))
            for index in 0...1 {
                let roles = world.node(of: index)?.members.values.map(\.facts.discoveryRole)
                #expect(roles == [.representsSite], "seed \(seed)")
            }
        }
    }

    @Test("A hello on a flow of the previous installation does not stop the sites from listening")
    func reinstalledBehindRouter() throws {
        let world = simulate(Array(repeating: (.portRestricted, 1), count: 3), seed: 1)
        start([1], in: world, after: 0)
        try requireMeeting([1], [0], in: world)
        world.run(until: world.now + .seconds(700))
        world.crash(0, downTime: .seconds(1))
        world.loseDisk(of: 0)
        start([2], in: world, after: 120)
        let roles = try #require(world.node(of: 1)).members.values.map(\.facts.discoveryRole)
        #expect(!roles.contains { $0.contains(.reachableRelay) })
        try requireMeeting([2], [0, 1], in: world)
    }

    @Test("No site polls once strangers have reached a member, and a firewall does not count")
    func reachableMember() throws {
        for router in [nil, .firewall] as [SimulatedNAT?] {
            let world = simulate([(router, 1), (.portRestricted, 2)], seed: 4)
            start([1, 2], in: world, after: 360)
            try requireMeeting([1, 2], [0], in: world)
            world.network.sendUnsolicitedDHTQuery(to: 0)
            world.run(until: world.now + .seconds(200))
            var polls = 0
            world.observer = { _, input in
                guard case .datagram(let bytes, _) = input, bytes.first == UInt8(ascii: "d"),
                    bytes.firstRange(of: "5:token".utf8) != nil,
                    bytes.firstRange(of: "5:nodes".utf8) == nil
                else { return }
                polls += 1
            }
            world.run(until: world.now + .seconds(300))
            #expect((polls == 0) == (router == nil), "\(polls) polls")
        }
    }
}
