import Bootstrap
import MeshBase
import SimulationSupport

/// The machines and faults of a bootstrap simulation.
package struct BootstrapScenario: Sendable {
    package var policy: BootstrapPolicy
    package var rules = BootstrapRules()
    package var timing = BootstrapScenario.quickTiming
    /// The number of machines with a token from `token grow`. They join but never vote.
    package var growth = 0
    /// The number of machines beyond T that have the bootstrap token.
    package var excess = 0
    /// Whether machines start as candidates and the protocol selects the voters. Otherwise all are
    /// voters from the start.
    package var electsVoters = false
    /// Machines start within this many milliseconds.
    package var startSpread = 6_000

    // The protocol tolerates at most f of the next three faults in total.
    /// Lost disks. Each creates a new identity.
    package var diskLosses = 0
    /// Disks that are rolled back to a snapshot or lose acknowledged writes.
    package var rollbacks = 0
    /// Machines that run twice from copied disks.
    package var clones = 0

    /// Records that are corrupted once, beyond recovery.
    package var tornRecords = 0
    package var crashes = 0
    /// Network partitions, many of them one-way.
    package var cuts = 0
    /// Machines that are suspended, like a laptop.
    package var sleeps = 0
    /// Wall clocks that jump by up to a hundred years.
    package var wallJumps = 0
    /// Premature takeover and init commands from operators.
    package var takeovers = 0
    package var inits = 0
    /// Resets signed with the admin key.
    package var resets = 0

    package var loss = 0.0
    package var duplication = 0.0
    /// The probability that a message is delayed by seconds, and thus reordered.
    package var slowness = 0.0
    /// Paths that stall for a while and then deliver everything at once.
    package var pathStalls: [PathStall] = []
    /// The probability that a machine crashes in the middle of a list of actions.
    package var crashMidway = 0.0
    package var hostFailure = 0.0
    /// The maximum relative drift of the boot clocks.
    package var drift = 0.1
    /// How long the faults last.
    package var faultDuration: Duration = .seconds(40)

    // Options for injecting bugs, to test the simulator itself.
    /// Nodes measure time with a clock that jumps with the wall clock.
    package var poisonsClock = false
    /// In mode `voters`, only voters become servers.
    package var guardsServers = true
    /// Checks that each vote is on disk before it is sent.
    package var checksDurability = true

    package init(policy: BootstrapPolicy) {
        self.policy = policy
    }

    package struct PathStall: Hashable, Sendable {
        /// Machine indexes.
        package var from: Int
        package var to: Int
        /// In milliseconds of simulated time.
        package var span: Range<Int>
    }

    /// Scales L from 600 s to 8 s, and the other timers accordingly, so that a takeover, which
    /// waits for 2L, fits in a one-minute simulation.
    package static var quickTiming: BootstrapTiming {
        var timing = BootstrapTiming()
        timing.hold = .seconds(8)
        timing.observation = .seconds(3)
        timing.probeInterval = .milliseconds(1_500)
        timing.slowProbeInterval = .seconds(3)
        timing.statusLifetime = .seconds(8)
        timing.absence = .seconds(15)
        timing.rankDelay = .milliseconds(500)
        timing.attempt = .seconds(2)
        timing.backoffLimit = .seconds(4)
        return timing
    }

    /// The time allowed from the end of the faults until every machine is READY.
    package static let decisionLimit = Duration.seconds(60)
    /// The time allowed from READY until all servers and agents have joined. They are admitted one
    /// at a time, and a rejected machine waits up to 40 s.
    package static let completionLimit = Duration.seconds(400)

    /// Generates a random scenario from a seed.
    package static func varied(_ seed: UInt64) -> BootstrapScenario {
        var rng = SplitMix64(seed ^ 0xC0FFEE)
        let voters = [1, 2, 3, 3, 3, 4, 5, 5, 5, 6, 7][rng.pick(0..<11)]
        let losses = rng.pick(0..<min(voters, 3))
        let servers = voters >= 3 && rng.chance(0.7) ? 3 : 1
        var scenario = BootstrapScenario(
            policy: BootstrapPolicy(voterLimit: voters, diskLosses: losses, servers: servers))
        if rng.chance(0.2) { scenario.policy.takeover = .minutes(1) }
        // In a mode where one voter is enough, only an explicit command starts the bootstrap.
        if voters == 1 { scenario.policy.mode = .single }
        if voters > 1, rng.chance(0.1) { scenario.policy.mode = .external }
        if voters > 1, rng.chance(0.1) {
            scenario.policy.mode = .designated(BootstrapSimulation.node(rng.pick(0..<voters)))
        }
        scenario.growth = rng.pick(0..<3)
        for _ in 0..<rng.pick(0..<losses + 1) {
            switch rng.pick(0..<4) {
            case 0: scenario.rollbacks += 1
            case 1: scenario.clones += 1
            default: scenario.diskLosses += 1
            }
        }
        if rng.chance(0.15) { scenario.tornRecords = 1 }
        if rng.chance(0.1) { scenario.excess = rng.pick(1..<3) }
        scenario.crashes = rng.pick(0..<6)
        scenario.cuts = rng.pick(0..<6)
        scenario.sleeps = rng.pick(0..<3)
        scenario.wallJumps = rng.pick(0..<3)
        scenario.takeovers = rng.chance(0.6) ? rng.pick(0..<4) : 0
        scenario.inits = rng.chance(0.3) ? rng.pick(0..<3) : 0
        scenario.resets = rng.chance(0.15) ? 1 : 0
        scenario.loss = rng.number(0...0.3)
        scenario.duplication = rng.number(0...0.2)
        scenario.slowness = rng.number(0...0.1)
        scenario.crashMidway = rng.number(0...0.01)
        scenario.hostFailure = rng.number(0...0.3)
        scenario.faultDuration = rng.pause(15_000...50_000)
        if rng.chance(0.3) { scenario.addFrequentFaults() }
        scenario.addPathStalls(seed)
        return scenario
    }

    /// Generates a scenario in which up to 4T machines start with the bootstrap token.
    package static func crowded(_ seed: UInt64) -> BootstrapScenario {
        var rng = SplitMix64(seed ^ 0x5EA7)
        let voters = [2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 7][rng.pick(0..<11)]
        let losses = rng.pick(0..<min(voters, 3))
        var scenario = BootstrapScenario(
            policy: BootstrapPolicy(voterLimit: voters, diskLosses: losses, servers: 1))
        scenario.electsVoters = true
        scenario.excess = rng.pick(0..<voters * 3 + 1)
        scenario.diskLosses = rng.pick(0..<losses + 1)
        scenario.crashes = rng.pick(0..<4)
        scenario.cuts = rng.pick(0..<7)
        scenario.sleeps = rng.pick(0..<2)
        scenario.takeovers = rng.chance(0.2) ? rng.pick(0..<3) : 0
        scenario.loss = rng.chance(0.5) ? rng.number(0...0.3) : 0
        scenario.duplication = rng.number(0...0.1)
        scenario.slowness = rng.number(0...0.05)
        scenario.crashMidway = rng.number(0...0.005)
        scenario.faultDuration = rng.pause(10_000...40_000)
        scenario.startSpread = rng.chance(0.5) ? 3_000 : 35_000
        return scenario
    }

    /// Uses a separate generator, so that seeds without stalls keep producing the same runs.
    private mutating func addPathStalls(_ seed: UInt64) {
        var rng = SplitMix64(seed ^ 0x12F)
        guard rng.chance(0.25) else { return }
        let machines = policy.voterLimit + growth + excess
        for _ in 0..<rng.pick(1..<12) {
            let begin = rng.span(0...40_000)
            pathStalls.append(
                PathStall(
                    from: rng.pick(0..<machines), to: rng.pick(0..<machines),
                    span: begin..<begin + rng.span(200...5_000)))
        }
        duplication = max(duplication, rng.number(0...0.5))
    }

    /// Adds frequent crashes and partitions.
    package mutating func addFrequentFaults() {
        crashes += 25
        cuts += 20
        takeovers += 6
        crashMidway += 0.02
    }
}
