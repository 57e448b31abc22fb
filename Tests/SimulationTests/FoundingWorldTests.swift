import Consensus
import Foundation
import MeshBase
import Simulator
import Testing

/// Whole sites of founding and planning cores under everything that may go wrong: loss, repeats,
/// overtaking, one-way partitions, crashes at any action, torn and lost writes, lost disks, disks
/// that go back, clones, sleep, clocks that drift and jump by a century, hasty operators, resets, and more
/// machines than the policy allows.
///
/// `FOUNDING_SEEDS=1000000` and `CROWD_SEEDS=1000000` are the whole campaigns.
@Suite struct FoundingWorldTests {
    static let seeds = setting("FOUNDING_SEEDS", default: 14_000)
    static let crowdSeeds = setting("CROWD_SEEDS", default: 6_000)

    @Test func neverTwoFoundingsAndAlwaysOne() async {
        let results = await SeedCampaign.run(
            0..<UInt64(Self.seeds), lanes: ProcessInfo.processInfo.activeProcessorCount
        ) { SeedCampaign.outcome(of: .founding, seed: $0) }
        for result in results where result.violation != nil {
            Issue.record("seed \(result.seed): \(result.violation ?? "")")
        }
        let events = results.reduce(0) { $0 + $1.events }
        let decided = results.count { $0.isDecided }
        let whole = results.count { $0.isWhole }
        print(
            "\(results.count) worlds, \(events / max(results.count, 1)) events each; "
                + "\(decided) decided, \(whole) with all servers and agents")
        // The worlds are worth something: where it may, it nearly always comes to a cluster.
        #expect(decided * 10 >= results.count * 8)
        #expect(whole * 10 >= results.count * 6)
    }

    /// Up to four times as many machines start with the token as it was made for. Two groups may found
    /// apart only where neither had heard of a quorum of the other.
    @Test func anyNumberOfMachinesFoundsOnce() async {
        let results = await SeedCampaign.run(
            0..<UInt64(Self.crowdSeeds), lanes: ProcessInfo.processInfo.activeProcessorCount
        ) { SeedCampaign.outcome(of: .crowds, seed: $0) }
        for result in results where result.violation != nil {
            Issue.record("seed \(result.seed): \(result.violation ?? "")")
        }
        let decided = results.count { $0.isDecided }
        let apart = results.count { $0.separateFoundings != nil }
        print("\(results.count) crowded worlds; \(decided) decided, \(apart) founded apart")
        #expect(decided * 10 >= results.count * 8)
        #expect(apart * 50 <= results.count)
        let late = results.count { $0.separateFoundings?.contains("only while") == true }
        #expect(late * 10_000 <= results.count)
    }

    /// A machine of the former release starts while a proposer asks for promises.
    @Test func aLateVoterMakesNoSecondQuorum() {
        let outcome = SeedCampaign.outcome(of: .crowds, seed: 90_339)
        #expect(outcome.violation == nil && outcome.separateFoundings == nil)
    }

    /// A founder of the former release among too many voters, a takeover there, and twice a second
    /// certificate whose machine died before it told anybody.
    @Test(arguments: [54_082, 157_141, 348_741, 626_012] as [UInt64])
    func aRareCrowdBreaksNoRule(seed: UInt64) {
        #expect(SeedCampaign.outcome(of: .crowds, seed: seed).violation == nil)
    }

    /// Without the rules for many machines two groups that know each other found two clusters.
    @Test func aCrowdThatCountsNobodyIsCaught() {
        for seed in UInt64(0)..<10_000 {
            var course = FoundingScenario.crowded(seed)
            course.rules.choosesVoters = false
            course.rules.countsKnownVoters = false
            let world = FoundingWorld(course: course, seed: seed)
            world.run()
            guard let violation = world.violation, violation.hasPrefix("I") else { continue }
            print("nobody counts voters: seed \(seed): \(violation)")
            return
        }
        Issue.record("10,000 seeds did not notice")
    }

    /// What long campaigns found.
    ///
    /// - 218846, 226903: a founder slept through its deadline just after its datastore had started,
    ///   got its next hold in the same moment, and nobody told the new start that the datastore ran.
    /// - 146985, 197818: a reset arrived after everybody knew the cluster, and a torn record had left
    ///   too few voters for the next one. That is as promised.
    /// - 991172: the machine that a reset made the next founder waited out the pause that its failed
    ///   joins of the former cluster had earned.
    @Test(arguments: [218_846, 226_903, 146_985, 197_818, 991_172] as [UInt64])
    func whatCampaignsFoundStaysMended(seed: UInt64) {
        let outcome = SeedCampaign.outcome(of: .founding, seed: seed)
        #expect(outcome.violation == nil)
    }

    @Test func aSeedIsAStory() {
        func trace() -> [String] {
            let world = FoundingWorld(seed: 12, keeping: .story)
            world.run()
            return world.story + world.standing + ["\(world.fingerprint)"]
        }
        #expect(trace() == trace())
    }

    @Test(arguments: UInt64(40)..<60) func aLogPlaysTheSameRun(seed: UInt64) throws {
        let world = FoundingWorld(seed: seed, keeping: .everything)
        world.run()
        let log = FoundingLog.lines(of: world).joined(separator: "\n")
        let (again, isSame) = try FoundingLog(log).replay()
        #expect(isSame)
        #expect(again.story == world.story)
        // Without the starts of a machine it is another run, in which others hear what that machine
        // never said.
        let lines = log.split(separator: "\n").filter { !$0.contains(" start 0 ") }
        let other = try FoundingLog(lines.joined(separator: "\n")).replay()
        #expect(!other.isSame)
    }

    @Test(arguments: ["", "founding-world 1 x", "founding-world 1 7\n12 fly 3", "end 3"])
    func aLogThatIsNoneIsRefused(text: String) {
        #expect(throws: FoundingLogProblem.self) { try FoundingLog(text) }
    }

    /// Machines that the admin key did not name join as agents, and the cluster gets all its servers.
    @Test func inModeVotersOnlyVotersServe() {
        var whole = 0
        for seed in UInt64(0)..<300 {
            var course = FoundingScenario.varied(seed)
            guard course.policy.foundsFromTokenAlone else { continue }
            course.policy.mode = .voters
            course.growth = 3
            let world = FoundingWorld(course: course, seed: seed)
            world.run()
            #expect(world.violation == nil, "seed \(seed)")
            if world.isWhole { whole += 1 }
        }
        #expect(whole > 50, "\(whole) got all servers and agents")
    }

    // MARK: - Mutants

    /// A rule left out. If the worlds did not notice, they would be worth nothing.
    struct Mutant: CustomTestStringConvertible, Sendable {
        let testDescription: String
        /// No world before this one notices; `MUTANT_FIRST=0` looks at them, too.
        var first: UInt64 = 0
        let change: @Sendable (inout FoundingScenario) -> Void
    }

    static let mutants = [
        Mutant(testDescription: "quorum minus one") { $0.rules.quorumOffset = -1 },
        Mutant(testDescription: "votes are not persisted") { $0.rules.persistsVotes = false },
        Mutant(
            testDescription: "votes are not persisted, and nobody looks at the disk", first: 4_200
        ) {
            $0.rules.persistsVotes = false
            $0.checksDurability = false
            $0.makeStormy()
        },
        Mutant(testDescription: "promises are not kept") { $0.rules.keepsPromises = false },
        Mutant(testDescription: "accepted values are not adopted") {
            $0.rules.adoptsAcceptedValues = false
        },
        Mutant(testDescription: "a generation begins without abandonment") {
            $0.rules.requiresAbandonment = false
        },
        Mutant(testDescription: "holds are ignored") { $0.rules.honoursHolds = false },
        Mutant(testDescription: "no wait after a start", first: 1_200) {
            $0.rules.waitsAfterStart = false
            $0.makeStormy()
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
            $0.rules.checksItself = false
            $0.wallJumps += 4
            $0.takeovers += 4
        },
    ]

    @Test(arguments: mutants) func mutantIsCaught(_ mutant: Mutant) {
        let first = UInt64(setting("MUTANT_FIRST", default: Int(mutant.first)))
        for seed in first..<first + 10_000 {
            var course = FoundingScenario.varied(seed)
            mutant.change(&course)
            let world = FoundingWorld(course: course, seed: seed)
            world.run()
            // Only a broken rule counts, not a world that the mutant kept from its end.
            guard let violation = world.violation, violation.hasPrefix("I") else { continue }
            print("\(mutant.testDescription): seed \(seed): \(violation)")
            return
        }
        Issue.record("10,000 seeds did not notice")
    }
}

func setting(_ name: String, default value: Int) -> Int {
    ProcessInfo.processInfo.environment[name].flatMap(Int.init) ?? value
}
