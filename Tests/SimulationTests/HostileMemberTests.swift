import Bootstrap
import Ledger
import MeshBase
import MeshNode
import Prerequisites
import Sabotage
import Simulator
import Testing

/// A non-voting member with a valid certificate tries to prevent the bootstrap. It sends signed
/// bootstrap messages of every kind with maximal ballots, a flood of signed entries, entries forged
/// for other owners, and a certificate that it altered to claim the voter role. In mode `voters`,
/// this is all that a token holder can do.
@Suite("Malicious member", .needsReleaseBuild)
struct HostileMemberTests {
    @Test(
        "A malicious member can neither block the bootstrap nor exceed its ledger quota",
        arguments: [BootstrapPolicy.Mode.count, .voters], UInt64(1)...3)
    func maliciousMemberCannotBlockOrExceedQuota(mode: BootstrapPolicy.Mode, seed: UInt64) throws {
        var options = SimulationOptions(
            seed: seed, machines: 5, policy: BootstrapPolicy(mode: mode, voterLimit: 4, servers: 3))
        options.agents = 1
        options.startSpread = .zero
        let world = Simulation(options: options)
        world.run(until: world.now + .seconds(1))
        let honest = Array(0..<4)
        let configuration = try #require(world.node(of: 4)).configuration
        var saboteur = try MaliciousMember(configuration, seed: seed, at: world.now)

        // The attack continues after the bootstrap.
        let (least, limit) = (world.now + .seconds(20), world.now + .seconds(60))
        while world.now < least || world.now < limit && !honest.allSatisfy({ isReady(world, $0) }) {
            world.run(until: world.now + .milliseconds(50))
            for victim in honest {
                let entries = try #require(world.node(of: victim)).ledgerEntries(bucket: nil)
                for frame in saboteur.round(entries: entries, at: world.now) {
                    world.say(frame, as: 4, to: victim)
                }
            }
        }
        #expect(honest.allSatisfy { isReady(world, $0) }, "\(world.traceTail())")
        #expect(world.violations.isEmpty, "\(world.violations)")
        for victim in honest {
            let node = try #require(world.node(of: victim))
            let kept = node.ledgerEntries(bucket: nil).filter { $0.owner == saboteur.id }
            #expect(kept.count <= LedgerLimits.entriesPerOwner + 1)
            #expect(kept.reduce(0) { $0 + $1.encodedCount } <= 2 * LedgerLimits.bytesPerOwner)
            // No forged entry was accepted.
            for entry in node.ledgerEntries(bucket: nil) where entry.owner != saboteur.id {
                #expect(entry.isSigned(meshID: node.configuration.token.meshID))
                #expect(entry.version < MaliciousMember.forgedVersion)
            }
            #expect(
                node.ledgerEntries(bucket: nil).contains {
                    $0.owner == node.configuration.identity.node && $0.id.isCertificate
                })
            // The attacker is not counted as a voter.
            #expect(!node.cluster.bootstrapping.view.votersSeen.contains(saboteur.id))
            #expect(node.cluster.bootstrapping.view.votersSeen.count == 4)
        }
        #expect(saboteur.said > 2_000, "\(saboteur.said) messages")
        #expect(saboteur.forged > 200, "\(saboteur.forged) entries in others' names")
        // The mesh converges after the attack stops. Only the machine whose identity the attacker
        // shares may hold different entries, because another instance of a node never replaces what
        // that node wrote.
        let hasConverged = world.run(until: world.now + .seconds(180)) { world in
            let ledgers = honest.map { world.node(of: $0)?.ledgerEntries(bucket: nil) }
            return Set(ledgers).count == 1
                && world.outstandingProblems.allSatisfy { $0 == "ledgers differ" }
        }
        #expect(hasConverged, "\(world.outstandingProblems) \(world.traceTail())")
    }

    private func isReady(_ world: Simulation, _ index: Int) -> Bool {
        world.node(of: index)?.cluster.bootstrapping.view.phase == .ready
    }
}
