import Bootstrap
import Foundation
import MeshBase
import Prerequisites
import Simulator
import Testing

/// Simulates the bootstrap and coordinator state machines under every fault: loss, duplication,
/// reordering, one-way partitions, crashes at any action, torn and lost writes, lost and
/// rolled-back disks, clones, suspends, clock drift and century-long jumps, premature operator
/// commands, resets, and more machines than the policy allows.
///
/// Set `FOUNDING_SEEDS=1000000` and `CROWD_SEEDS=1000000` for the full runs.
@Suite("Bootstrap simulation", .needsReleaseBuild)
struct BootstrapSimulationTests {
    @Test("Bootstrap is safe and live under random faults")
    func bootstrapIsSafeAndLive() async {
        await checkBootstraps(seeds: setting("FOUNDING_SEEDS", default: 2_000))
    }

    @Test("Bootstrap is safe with more machines than the policy expects")
    func bootstrapIsSafeWithExcessMachines() async {
        await checkExcessMachines(seeds: setting("CROWD_SEEDS", default: 1_000))
    }

    @Test("Bootstrap is safe in 20,000 scenarios")
    func bootstrapIsSafeInManyScenarios() async {
        await checkBootstraps(seeds: 14_000)
        await checkExcessMachines(seeds: 6_000)
    }

    private func checkBootstraps(seeds: Int) async {
        let results = await SeedRunner.run(
            0..<UInt64(seeds), lanes: ProcessInfo.processInfo.activeProcessorCount
        ) { SeedRunner.outcome(of: .bootstrapping, seed: $0) }
        for result in results where result.violation != nil {
            Issue.record("seed \(result.seed): \(result.violation ?? "")")
        }
        let events = results.reduce(0) { $0 + $1.events }
        let decided = results.count { $0.isDecided }
        let whole = results.count { $0.isWhole }
        print(
            "\(results.count) worlds, \(events / max(results.count, 1)) events each; "
                + "\(decided) decided, \(whole) with all servers and agents")
        // Guard against vacuous runs: most scenarios must produce a cluster.
        #expect(decided * 10 >= results.count * 8)
        #expect(whole * 10 >= results.count * 6)
    }

    /// Up to four times as many machines start as the token was made for. Two groups may bootstrap
    /// separately only if neither knew a quorum of the other.
    private func checkExcessMachines(seeds: Int) async {
        let results = await SeedRunner.run(
            0..<UInt64(seeds), lanes: ProcessInfo.processInfo.activeProcessorCount
        ) { SeedRunner.outcome(of: .crowds, seed: $0) }
        for result in results where result.violation != nil {
            Issue.record("seed \(result.seed): \(result.violation ?? "")")
        }
        let decided = results.count { $0.isDecided }
        let apart = results.count { $0.separateBootstraps != nil }
        print("\(results.count) crowded worlds; \(decided) decided, \(apart) founded apart")
        #expect(decided * 10 >= results.count * 8)
        #expect(apart * 50 <= results.count)
        let late = results.count { $0.separateBootstraps?.contains("only while") == true }
        #expect(late * 10_000 <= results.count)
    }

    /// A machine with the previous release starts while a proposer is collecting promises.
    @Test("A late voter does not create a second quorum")
    func lateVoterMakesNoSecondQuorum() {
        let outcome = SeedRunner.outcome(of: .crowds, seed: 90_339)
        #expect(outcome.violation == nil && outcome.separateBootstraps == nil)
    }

    /// Regression seeds: a founder with the previous release among too many voters, a takeover in
    /// that state, and two cases of a second certificate whose machine crashed before announcing
    /// it.
    @Test(
        "Regression seeds with excess voters violate no invariant",
        arguments: [54_082, 157_141, 348_741, 626_012] as [UInt64])
    func excessVoterSeedsKeepInvariants(seed: UInt64) {
        #expect(SeedRunner.outcome(of: .crowds, seed: seed).violation == nil)
    }

    /// Without the rules for excess machines, two groups that know each other bootstrap two
    /// clusters.
    @Test("The simulator detects a mutant that does not count known voters")
    func voterCountMutantIsCaught() {
        for seed in UInt64(0)..<10_000 {
            var scenario = BootstrapScenario.crowded(seed)
            scenario.rules.choosesVoters = false
            scenario.rules.countsKnownVoters = false
            let world = BootstrapSimulation(scenario: scenario, seed: seed)
            world.run()
            guard let violation = world.violation, violation.hasPrefix("I") else { continue }
            print("nobody counts voters: seed \(seed): \(violation)")
            return
        }
        Issue.record("10,000 seeds did not notice")
    }

    /// Seeds that failed in long runs.
    ///
    /// - 218846, 226903: a founder was suspended past its deadline just after its datastore
    ///   started, and got its next hold at once. The new start was never told that the datastore
    ///   was running.
    /// - 146985, 197818: a reset arrived after every node knew the cluster, and a corrupt record
    ///   left too few voters for the next generation. That is within the guarantees.
    /// - 991172: the founder after a reset waited out the backoff from its failed joins of the
    ///   previous cluster.
    @Test(
        "Regression seeds from long runs violate no invariant",
        arguments: [218_846, 226_903, 146_985, 197_818, 991_172] as [UInt64])
    func regressionSeedsKeepInvariants(seed: UInt64) {
        let outcome = SeedRunner.outcome(of: .bootstrapping, seed: seed)
        #expect(outcome.violation == nil)
    }

    @Test("The same seed produces the same bootstrap trace")
    func bootstrapTraceIsDeterministic() {
        func trace() -> [String] {
            let world = BootstrapSimulation(seed: 12, keeping: .trace)
            world.run()
            return world.trace + world.statusLines + ["\(world.fingerprint)"]
        }
        #expect(trace() == trace())
    }

    @Test("Replaying an event log reproduces the run", arguments: UInt64(40)..<60)
    func eventLogReplayReproducesRun(seed: UInt64) throws {
        let world = BootstrapSimulation(seed: seed, keeping: .everything)
        world.run()
        let log = BootstrapLog.lines(of: world).joined(separator: "\n")
        let (again, isSame) = try BootstrapLog(log).replay()
        #expect(isSame)
        #expect(again.trace == world.trace)
        // Removing one machine's starts changes the run: others receive messages that it never
        // sent.
        let lines = log.split(separator: "\n").filter { !$0.contains(" start 0 ") }
        let other = try BootstrapLog(lines.joined(separator: "\n")).replay()
        #expect(!other.isSame)
    }

    @Test(
        "A malformed event log is rejected",
        arguments: ["", "founding-world 1 x", "founding-world 1 7\n12 fly 3", "end 3"])
    func rejectsMalformedEventLog(text: String) {
        #expect(throws: BootstrapLogProblem.self) { try BootstrapLog(text) }
    }

    /// Machines without a grant from the admin key join as agents, and the cluster still gets all
    /// its servers.
    @Test("In mode voters, only voters become servers")
    func inModeVotersOnlyVotersServe() {
        var whole = 0
        for seed in UInt64(0)..<300 {
            var scenario = BootstrapScenario.varied(seed)
            guard scenario.policy.foundsFromTokenAlone else { continue }
            scenario.policy.mode = .voters
            scenario.growth = 3
            let world = BootstrapSimulation(scenario: scenario, seed: seed)
            world.run()
            #expect(world.violation == nil, "seed \(seed)")
            if world.isComplete { whole += 1 }
        }
        #expect(whole > 50, "\(whole) got all servers and agents")
    }

    // MARK: - Mutants

    /// A protocol rule that is disabled, to prove that the simulation detects the resulting bug.
    struct Mutant: CustomTestStringConvertible, Sendable {
        let testDescription: String
        /// The seed to start from, because earlier ones do not detect the mutant. Set
        /// `MUTANT_FIRST=0` to run them too.
        var first: UInt64 = 0
        let change: @Sendable (inout BootstrapScenario) -> Void
    }

    static let mutants = [
        Mutant(testDescription: "quorum minus one") { $0.rules.quorumOffset = -1 },
        Mutant(testDescription: "votes are not persisted") { $0.rules.persistsVotes = false },
        Mutant(
            testDescription: "votes are not persisted, and nobody looks at the disk", first: 4_200
        ) {
            $0.rules.persistsVotes = false
            $0.checksDurability = false
            $0.addFrequentFaults()
        },
        Mutant(testDescription: "promises are not kept") { $0.rules.keepsPromises = false },
        Mutant(testDescription: "accepted values are not adopted") {
            $0.rules.adoptsAcceptedValues = false
        },
        Mutant(testDescription: "a generation begins without abandonment") {
            $0.rules.requiresAbandonment = false
        },
        Mutant(testDescription: "holds are ignored") { $0.rules.honorsHolds = false },
        Mutant(testDescription: "no wait after a start", first: 1_200) {
            $0.rules.waitsAfterStart = false
            $0.addFrequentFaults()
        },
        Mutant(testDescription: "servers are not guarded in mode voters") {
            $0.policy.mode = .voters
            $0.growth = 3
            $0.guardsServers = false
        },
        Mutant(testDescription: "deadlines are ignored", first: 2_300) {
            $0.rules.obeysDeadline = false
        },
        Mutant(testDescription: "time is measured with the wall clock", first: 800) {
            $0.poisonsClock = true
            $0.rules.checksInvariants = false
            $0.wallJumps += 4
            $0.takeovers += 4
        },
    ]

    @Test("The simulator detects each bootstrap mutant", arguments: mutants) func mutantIsCaught(
        _ mutant: Mutant
    ) {
        let first = UInt64(setting("MUTANT_FIRST", default: Int(mutant.first)))
        for seed in first..<first + 10_000 {
            var scenario = BootstrapScenario.varied(seed)
            mutant.change(&scenario)
            let world = BootstrapSimulation(scenario: scenario, seed: seed)
            world.run()
            // Only safety violations count, not liveness failures.
            guard let violation = world.violation, violation.hasPrefix("I") else { continue }
            print("\(mutant.testDescription): seed \(seed): \(violation)")
            return
        }
        Issue.record("10,000 seeds did not notice")
    }
}
