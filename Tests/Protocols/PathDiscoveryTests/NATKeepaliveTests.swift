import MeshBase
import NetAddress
import PathDiscovery
import Testing

@Suite("NAT keepalives")
struct NATKeepaliveTests {
    private static let keepaliveSize: Int = 12

    /// The first member keeps its path to the second, a relay, alive.
    private func idleNetwork(isBehindNAT: Bool = true) -> TestNetwork {
        var network = TestNetwork(
            2, onOneLink: false,
            capabilities: PathCapability.relays | PathCapability.isMetered)
        if isBehindNAT {
            var actions: [PathAction] = []
            withCoreContext(at: network.now, random: &network.random, into: &actions) {
                network.finders[0].networkChanged(
                    local: [SocketAddress(ip: .v4(0xC0A8_0102), port: 700)], &$0)
            }
        }
        network.keepAlive(1, for: .seconds(1_000))
        network.run(.seconds(60))
        return network
    }

    private func keepalives(of member: Int, in network: TestNetwork) -> Int {
        Int(network.finders[member].sentBytes["NAT keepalive"] ?? 0) / Self.keepaliveSize
    }

    @Test("A node behind a NAT sends one every 3 s, and the relay does not respond")
    func idle() {
        var network = idleNetwork()
        let before = keepalives(of: 0, in: network)
        network.run(.seconds(300))
        #expect((85...100).contains(keepalives(of: 0, in: network) - before))
        #expect(keepalives(of: 1, in: network) == 0)
    }

    @Test("A public node sends none")
    func unneeded() {
        #expect(keepalives(of: 0, in: idleNetwork(isBehindNAT: false)) == 0)
    }

    @Test("They end when the path to the relay is no longer needed")
    func end() {
        var network = idleNetwork()
        network.run(.seconds(1_000))
        let before = keepalives(of: 0, in: network)
        network.run(.seconds(300))
        #expect(keepalives(of: 0, in: network) == before)
    }

    @Test("The relay learns a new external address within 4 s, and is then silent again")
    func addressChange() {
        var network = idleNetwork()
        let address = SocketAddress(ip: .v4(0x2F00_0001), port: 9_000)
        network.translate(0, to: address)
        network.run(.seconds(4))
        #expect(network.finders[1].address(of: network.node(0)) == address)
        network.run(.seconds(60))
        #expect(keepalives(of: 1, in: network) == 1)
    }

    @Test("A keepalive from a sender without the token gets no response", arguments: [8, 9])
    func stranger(kind: UInt8) {
        var network = idleNetwork()
        var actions: [PathAction] = []
        withCoreContext(at: network.now, random: &network.random, into: &actions) {
            network.finders[1].receive(
                [0xEB, 0x56, 1, kind, 1, 2, 3, 4, 5, 6, 7, 8], from: network.secondAddresses[0], &$0
            )
        }
        #expect(actions.count == 1)
        #expect(actions.allSatisfy { if case .dropped = $0 { true } else { false } })
    }
}
