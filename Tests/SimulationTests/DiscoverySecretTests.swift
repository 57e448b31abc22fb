import AdminLog
import Cryptography
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

/// Each test runs with multicast DNS only, and with the private DHT only.
@Suite("Discovery under a rotated secret", .needsReleaseBuild)
struct DiscoverySecretTests {
    /// Three members. A fourth machine has the token and has not started yet.
    private func mesh(usesDHT: Bool) throws -> Simulation {
        var options = SimulationOptions(seed: 5, machines: 4)
        (options.usesDHT, options.usesLocalDiscovery) = (usesDHT, !usesDHT)
        options.startDelays[3] = .seconds(100_000)
        let world = Simulation(options: options)
        try world.require("the mesh forms", within: 60) { isConnected([0, 1, 2], $0) }
        world.run(until: world.now + .seconds(2))
        return world
    }

    private func isConnected(_ nodes: [Int], _ world: Simulation) -> Bool {
        nodes.allSatisfy { index in
            let peers = world.node(of: index)?.members.values
            return peers?.count { $0.isConnected && $0.state == .alive } == nodes.count - 1
        }
    }

    private func publishing(_ world: Simulation) -> [Int] {
        (0..<3).filter { world.node(of: $0)?.publishesUnderToken == true }
    }

    private func secret(_ byte: UInt8) -> SecretBytes {
        SecretBytes(copying: [UInt8](repeating: byte, count: 32))
    }

    private func closeToken(_ world: Simulation) throws {
        let members = try (0..<3).map { (try world.id(of: $0), Credential.token) }
        try world.administer {
            try $0.close(.token, keeping: Dictionary(members) { $1 }, secret: secret(1))
        }
        try world.require("all confirm", within: 5) { publishing($0).isEmpty }
    }

    /// Starts machine 2 after the others have moved, so that its stored addresses are useless.
    private func restartAfterMoves(_ world: Simulation) {
        for index in [1, 0, 2] {
            world.move(index)
            world.run(until: world.now + .seconds(3))
        }
        world.crash(2, downTime: .zero)
    }

    @Test(
        "A token holder can locate members until the token is closed and all have confirmed",
        arguments: [false, true])
    func closedTokenCannotLocateMembers(usesDHT: Bool) throws {
        for isClosed in [false, true] {
            let world = try mesh(usesDHT: usesDHT)
            try world.administer { try $0.rotate(to: secret(9)) }
            if isClosed { try closeToken(world) }
            world.run(until: world.now + .seconds(2))
            let token = try #require(world.node(of: 0)).configuration.token
            let envelope = DHTEnvelope(discoverySecret: token.discoverySecret)
            var readable = 0
            world.observer = { machine, input in
                switch input {
                case .multicast(let bytes, _, _, _) where machine == 3:
                    if bytes.firstRange(of: [18] + Array("h=".utf8)) != nil { readable += 1 }
                case .datagram(let bytes, _) where machine == 3:
                    if envelope.open(bytes) != nil { readable += 1 }
                default: break
                }
            }
            world.crash(3, downTime: .zero)
            world.run(until: world.now + .seconds(10))
            #expect((readable == 0) == isClosed)
            #expect(isConnected(isClosed ? [0, 1, 2] : [0, 1, 2, 3], world))
            // Members still search under the token's secret, so an admin can admit the machine.
            #expect(world.node(of: 0)?.trustReport.pending.count == (isClosed ? 1 : 0))
        }
    }

    @Test(
        "Rotations and restarts publish nothing under the token's secret", arguments: [false, true])
    func rendezvousUsesRotatedSecret(usesDHT: Bool) throws {
        let world = try mesh(usesDHT: usesDHT)
        try closeToken(world)
        try world.administer { try $0.rotate(to: secret(2)) }
        #expect(publishing(world).isEmpty, "although no member has confirmed yet")
        #expect(!world.run(until: world.now + .seconds(5)) { !publishing($0).isEmpty })
        world.crash(2)
        restartAfterMoves(world)
        try world.require("it finds the others", within: 50) { world in
            #expect(publishing(world).isEmpty)
            return isConnected([0, 1, 2], world)
        }
    }

    @Test(
        "A member that missed rotations finds the others, also if it was forgotten",
        arguments: [false, true], [false, true])
    func missedRotations(usesDHT: Bool, isForgotten: Bool) throws {
        let world = try mesh(usesDHT: usesDHT)
        try closeToken(world)
        let absent = try world.id(of: 2)
        world.shutDown(2)
        for byte in [2, 3] as [UInt8] { try world.administer { try $0.rotate(to: secret(byte)) } }
        try world.require("the others fall back", within: 85) { publishing($0) == [0, 1] }
        if isForgotten {
            let version = try #require(world.node(of: 0)).records.ledger.version(of: absent)
            try world.administer { try $0.forget(absent, through: version) }
            try world.require("forgetting ends that", within: 2) { publishing($0).isEmpty }
        }
        restartAfterMoves(world)
        try world.require("it finds the others", within: isForgotten ? 120 : 30) {
            isConnected([0, 1, 2], $0)
        }
        try world.require("all confirm", within: 25) { publishing($0).isEmpty }
    }

    @Test("An ephemeral member does not keep the token's secret in use")
    func membersThatNeverConfirm() throws {
        let world = try mesh(usesDHT: false)
        world.shutDown(2)
        world.changeSettings(of: 2) { $0.isEphemeral = true }
        world.crash(2, downTime: .zero)
        world.run(until: world.now + .seconds(10))
        let members = try (0..<3).map { (try world.id(of: $0), Credential.token) }
        world.crash(2)
        try world.administer {
            try $0.close(.token, keeping: Dictionary(members) { $1 }, secret: secret(1))
        }
        try world.require("the ephemeral node does not count", within: 2) { publishing($0).isEmpty }
    }
}
