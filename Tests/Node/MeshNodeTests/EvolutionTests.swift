import Bootstrap
import Cryptography
import MeshBase
import MeshNode
import NetAddress
import Simulator
import Testing

/// How this release reads data from later releases; see docs/development/protocols/evolution.md.
@Suite("Forward compatibility")
struct EvolutionTests {
    private static let address = SocketAddress(ip: .v4(0xC0A8_0001), port: 41_641)

    @Test(
        "A newer machine record decodes up to the first unknown address family"
    )
    func machineRecord() throws {
        let record = MachineRecord(
            hostname: "node-1", ipv4: .v4(0x0A01_0203), priority: .used,
            endpoints: [Self.address, Self.address])
        var bytes = record.encode()
        #expect(try MachineRecord(decoding: bytes + [7, 7]) == record)
        bytes[0] = 2
        // The priority follows the name, and the second family is 7 bytes before the end.
        bytes[8] = 9
        bytes[bytes.count - 7] = 12
        let read = try MachineRecord(decoding: bytes)
        #expect(read.hostname == "node-1" && read.ipv4 == record.ipv4)
        #expect(read.priority == .used && read.endpoints == [Self.address])
    }

    @Test("Unknown facts are preserved, and a truncated fact is ignored")
    func machineFacts() {
        var facts = MachineFacts()
        #expect(facts.release == .unnumbered)
        facts.release = .current
        let known = facts.encoded
        let later = MachineFacts(decoding: known + [200, 0, 1, 5])
        #expect(later.release == .current)
        #expect(later.encoded == known + [200, 0, 1, 5])
        #expect(MachineFacts(decoding: known + [200, 0, 9, 5]) == facts)
    }

    @Test("Members learn each other's protocol version and drop unknown frame kinds")
    func members() throws {
        let world = Simulation(options: SimulationOptions(seed: 3, machines: 3))
        #expect(world.run(until: world.now + .seconds(60)) { $0.outstandingProblems.isEmpty })
        var node = try #require(world.node(of: 0))
        let now = world.clock(of: 0)
        #expect(node.members.count == 2)
        #expect(node.members.keys.allSatisfy { node.machines.facts(of: $0).release == .current })

        let key = try #require(node.forwarding.first?.key)
        var actions: [NodeAction] = []
        let frame: [UInt8] = [0x1F, 0, 0, 0, 1, 0, 2, 5, 5]
        node.receive(.controlFrame(frame, from: key), at: now, into: &actions)
        #expect(node.drops["unknown frame kind"] == 1)
        #expect(node.drops["malformed frame"] == nil)
    }

    @Test("`token grow` preserves fields that a later release added")
    func token() throws {
        var request = TokenRequest()
        request.policy = BootstrapPolicy(voterLimit: 3)
        var random = SeededGenerator(seed: 1)
        let plain = try NetworkToken.make(request, random: &random).token
        var layout = try #require([UInt8](base64URL: plain.text.dropFirst(5)))
        layout.removeLast(4)
        layout[0] = 2
        // No voter grants, then an unknown field.
        layout += [0, 0xAB, 0xCD]
        let text = "evpn1" + (layout + sha256(layout).bytes.prefix(4)).base64URL
        let later = try NetworkToken(parsing: text)
        #expect(later.text == text)
        #expect(later.policy == plain.policy)
        let grown = try NetworkToken(parsing: later.grown().text)
        #expect(!grown.grantsVoters)
        let end = try #require([UInt8](base64URL: grown.text.dropFirst(5)))
        #expect(Array(end.dropLast(4).suffix(3)) == [0, 0xAB, 0xCD])
    }
}
