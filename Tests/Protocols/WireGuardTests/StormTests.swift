import Cryptography
import MeshBase
import NetAddress
import Prerequisites
import Testing
import WireGuard

@Suite("Tunnels under stress", .needsReleaseBuild)
struct StormTests {
    /// Runs twenty minutes of two-way traffic with a third of the datagrams lost, a fifth
    /// duplicated, delays of up to 300 ms and occasional restarts of both ends. Once the network
    /// recovers, the tunnel must recover within one attempt.
    @Test(
        "A tunnel recovers from loss, duplication, reordering and restarts",
        arguments: UInt64(1)...12)
    func tunnelRecoversFromFaults(seed: UInt64) {
        let pair = Pair()
        pair.bob.device.setEndpoint(pair.alice.key, pair.alice.address)
        var rng = SeededGenerator(seed: seed)
        pair.world.loses = { _ in rng.next() % 3 == 0 }
        pair.world.delays = { _ in
            let copies = rng.next() % 5 == 0 ? 2 : 1
            return (0..<copies).map { _ in
                rng.duration(in: .milliseconds(1)...Duration.milliseconds(300))
            }
        }
        for number in 0..<1200 {
            if rng.next() % 200 == 0 {
                pair.alice.restart()
                pair.alice.add(pair.bob, endpoint: pair.bob.address)
            }
            if rng.next() % 200 == 0 {
                pair.bob.restart()
                pair.bob.add(pair.alice, endpoint: pair.alice.address)
            }
            pair.exchange(number)
            pair.world.run(for: .seconds(1))
            #expect(pair.alice.installed.count <= 4 && pair.bob.installed.count <= 4)
        }
        pair.world.loses = { _ in false }
        pair.world.delays = { _ in [TunnelNetwork.latency] }
        for number in 1200..<1225 {
            pair.exchange(number)
            pair.world.run(for: .seconds(1))
        }
        pair.exchange(9999)
        pair.world.run(for: .seconds(1))
        #expect(pair.alice.received.last == packet(9999))
        #expect(pair.bob.received.last == packet(9999))
        // No packet is ever delivered twice.
        let numbers = Set(pair.bob.received)
        #expect(numbers.count == pair.bob.received.count)
        // Each side sends at most one initiation per REKEY_TIMEOUT.
        let seconds = 1226
        #expect(pair.world.count(ofType: 1) <= 2 * seconds / 5)
    }

    @Test("A hub delivers each of 30 peers' packets to the right peer")
    func manyPeers() {
        let world = TunnelNetwork()
        let hub = TunnelHost(world, seed: 7, address: "192.0.2.1:1")
        var spokes: [TunnelHost] = []
        for number in 0..<30 {
            let spoke = TunnelHost(
                world, seed: UInt64(number) + 50, address: "198.51.100.\(number + 1):9")
            spoke.add(hub, endpoint: hub.address)
            hub.add(spoke)
            spokes.append(spoke)
        }
        for (number, spoke) in spokes.enumerated() { spoke.send(packet(number), to: hub) }
        world.run(for: .seconds(1))
        #expect(Set(hub.received) == Set((0..<30).map(packet)))
        for (number, spoke) in spokes.enumerated() { hub.send(packet(number), to: spoke) }
        world.run(for: .seconds(1))
        for (number, spoke) in spokes.enumerated() {
            #expect(spoke.received == [packet(number)])
        }
    }
}
