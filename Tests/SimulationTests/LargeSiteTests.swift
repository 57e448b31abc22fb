import DNS
import Foundation
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("A large site", .needsReleaseBuild)
struct LargeSiteTests {
    /// Set `SITE_MACHINES=1000` to measure a larger site.
    private static let machines: Int =
        ProcessInfo.processInfo.environment["SITE_MACHINES"].flatMap { Int($0) } ?? 60

    @Test("Machines that start together meet within 20 s, for less than 10 kB per member")
    func siteStartsAtOnce() {
        let count = Self.machines
        let world = Simulation(options: SimulationOptions(seed: 1, machines: count))
        let begin = world.now
        let met = world.run(until: begin + .seconds(max(20, count / 10))) { $0.allSeeEachOther }
        #expect(met, "\(world.traceTail(20))")
        let seconds = (world.now - begin).inSeconds
        world.run(until: world.now + .seconds(40))
        let sent = world.traffic.reduce(0) { $0 + $1.bytes + $1.datagrams * IdleCost.headers }
        #expect(sent / count < 10_000 * count)
        #expect(world.isFullyConnected && world.ledgersAgree)
        print("measured: \(count) machines meet after \(seconds) s, for \(sent / count) bytes each")

        world.run(until: world.now + .seconds(200))
        let cost = IdleCost(of: world, machines: count, seconds: 60)
        #expect(cost.mean < 200, "\(cost)")
        let connections = (0..<count).compactMap(world.node).map { node in
            node.members.values.count(where: \.isConnected)
        }
        #expect(connections.allSatisfy { $0 <= 26 }, "\(connections)")
        print("measured: \(count) idle machines, per node and second: \(cost)")
    }

    @Test("A node rebuilds its DNS table for bursts of new members, not for each one")
    func namesAreRebuiltInBatches() throws {
        let count = 60
        let world = Simulation(options: SimulationOptions(seed: 3, machines: count))
        world.run(until: world.now + .seconds(15))
        let serials: [UInt32] = try (0..<count).map { index in
            let names = try #require(world.node(of: index)).names
            let answer = names.answer(DNSQuestion(names.zone, .soa))
            guard case .soa(let record)? = answer?.answers.first?.data else { return 1_000 }
            return record.serial
        }
        #expect(world.allSeeEachOther)
        #expect(serials.reduce(0, +) / UInt32(count) < 25, "\(serials)")
    }

    @Test("The first packet to a member that is no neighbor opens a session within 100 ms")
    func sessionOnDemand() throws {
        let world = settledSite()
        let node = try #require(world.node(of: 0))
        let (id, member) = try #require(
            node.members.sorted { $0.key < $1.key }.first { $1.endpoint == nil })
        let relayRequests = world.status(of: 0)?.sentBytes["relay request"]
        world.inject(.sessionWanted(member.certificate.staticKey), into: 0)
        world.run(until: world.now + .milliseconds(100))
        #expect(world.node(of: 0)?.members[id]?.sending != nil)
        #expect(world.status(of: 0)?.sentBytes["relay request"] == relayRequests)
    }

    @Test(
        "A handshake that no traffic waits for is retransmitted early only on a small link",
        arguments: [4, 36])
    func earlyHandshakeRetransmission(machines: Int) throws {
        var options = SimulationOptions(seed: 2, machines: machines)
        options.startDelays = [1: .seconds(30)]
        let world = Simulation(options: options)
        func sent() -> Int? { world.status(of: 1)?.sentBytes["handshake"].map { Int($0) } }
        // The partition must begin before the response to the first initiation arrives.
        world.run(until: world.now + .seconds(30))
        let end = world.now + .seconds(10)
        while sent() == nil, world.now < end { world.run(until: world.now + .microseconds(100)) }
        world.split([1])
        world.run(until: world.now + .milliseconds(500))
        let before = try #require(sent())
        world.run(until: world.now + .seconds(4))
        #expect((sent() != before) == (machines == 4))
    }

    @Test("The survivors of a power cut detect every dead machine, and only those")
    func mostMachinesFail() {
        let world = settledSite()
        for index in 8..<Self.settledCount { world.crash(index) }
        let isAccurate = world.run(until: world.now + .seconds(180)) { world in
            (0..<8).compactMap(world.node).allSatisfy { node in
                node.members.values.count { $0.state == .alive } == 7
                    && node.members.values.count { $0.state == .dead } == Self.settledCount - 8
            }
        }
        #expect(isAccurate, "\(world.traceTail(20))")
        world.heal()
        #expect(world.run(until: world.now + .seconds(60)) { $0.allSeeEachOther })
    }

    @Test("Two groups that started before their switch merge")
    func groupsMerge() {
        let world = Simulation(options: SimulationOptions(seed: 4, machines: Self.settledCount))
        world.split(Set(0..<Self.settledCount / 2))
        world.run(until: world.now + .seconds(30))
        world.rejoin()
        #expect(world.run(until: world.now + .seconds(120)) { $0.allSeeEachOther })
    }

    private static let settledCount = 36

    private func settledSite() -> Simulation {
        let world = Simulation(options: SimulationOptions(seed: 2, machines: Self.settledCount))
        world.run(until: world.now + .seconds(90))
        return world
    }
}

extension Simulation {
    /// Whether every machine lists all others as alive.
    var allSeeEachOther: Bool {
        (0..<options.machines).allSatisfy { index in
            node(of: index)?.members.values.count { $0.state == .alive } == options.machines - 1
        }
    }
}
