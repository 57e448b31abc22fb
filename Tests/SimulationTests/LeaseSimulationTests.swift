import Foundation
import Leases
import MeshBase
import Prerequisites
import Simulator
import Testing

/// Leases under loss, partitions, crashes, clock drift and voter replacement.
///
/// For a longer run: `LEASE_SEEDS=20000 .scripts/test --filter LeaseSimulationTests`.
@Suite("Lease simulation", .needsReleaseBuild)
struct LeaseSimulationTests {
    static let seeds: UInt64 =
        ProcessInfo.processInfo.environment["LEASE_SEEDS"].flatMap(UInt64.init) ?? 60

    @Test("Jobs never overlap, and fencing numbers only increase")
    func jobsNeverOverlapAndFencingIncreases() {
        var starts = 0
        var epochs: UInt32 = 0
        for seed in 0..<Self.seeds {
            var world = LeaseSimulation(seed: seed)
            world.run()
            if let violation = world.violation {
                Issue.record("seed \(seed): \(violation), epoch \(world.epoch)")
            }
            starts += world.starts
            epochs = max(epochs, world.epoch)
        }
        // Guard against vacuous runs: jobs must start and voters must change.
        #expect(starts > Int(Self.seeds) * 5)
        #expect(epochs > 6)
    }

    @Test("Jobs never overlap when full disks delay saving the voter list")
    func fullDisks() {
        var starts = 0
        for seed in 0..<Self.seeds {
            var world = LeaseSimulation(seed: seed, hasFullDisks: true)
            world.run()
            if let violation = world.violation {
                Issue.record("seed \(seed): \(violation), epoch \(world.epoch)")
            }
            starts += world.starts
        }
        #expect(starts > Int(Self.seeds) * 5)
    }

    struct Mutant: CustomTestStringConvertible, Sendable {
        let testDescription: String
        let change: @Sendable (inout LeaseRules) -> Void
    }

    static let mutants = [
        Mutant(testDescription: "holds are ignored") { $0.honorsHolds = false },
        Mutant(testDescription: "no wait after a start") { $0.waitsAfterStart = false },
        Mutant(testDescription: "votes are not persisted") { $0.persistsVotes = false },
        Mutant(testDescription: "the newest value is not adopted") { $0.adoptsNewest = false },
        Mutant(testDescription: "voters change before all is settled") { $0.settlesFirst = false },
    ]

    @Test("The simulator detects a mutant that never requests the voter list")
    func voterListMutantIsCaught() {
        var rules = LeaseRules()
        rules.queriesVoterChanges = false
        let isCaught = (UInt64(0)..<10_000).contains { seed in
            var world = LeaseSimulation(seed: seed, rules: rules)
            world.run()
            return world.violation?.contains("never received change") ?? false
        }
        #expect(isCaught)
    }

    @Test("The simulator detects each lease mutant", arguments: mutants) func mutantIsCaught(
        _ mutant: Mutant
    ) {
        var rules = LeaseRules()
        mutant.change(&rules)
        for seed in UInt64(0)..<10_000 {
            var world = LeaseSimulation(seed: seed, rules: rules)
            world.run()
            if let violation = world.violation, !violation.hasPrefix("liveness") {
                print("\(mutant.testDescription): seed \(seed): \(violation)")
                return
            }
        }
        Issue.record("10,000 seeds did not notice")
    }
}
