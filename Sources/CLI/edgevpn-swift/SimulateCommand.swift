import ArgumentParser
import ProcessSupport
import SimulationRunner
import Simulator

/// Runs seeded fault simulations, for developers who change the protocols.
struct SimulateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: "Simulate cluster bootstrap, leases or whole nodes (for developers).",
        discussion: """
            Run one scenario. The same seed always produces the same run:

              edgevpn-swift simulate --seed 42

            Write the events to a file, which you can edit and replay:

              edgevpn-swift simulate --seed 42 --log run.log
              edgevpn-swift simulate --replay run.log

            Replay the bootstrap log of a real node (`up --bootstrap-log FILE`):

              edgevpn-swift simulate --replay FILE

            Run many seeds, resuming where an earlier run stopped:

              edgevpn-swift simulate --seeds 1000000 --progress progress.txt

            Exits with status 1 if an invariant is violated or a replay differs from a node's log.
            """)

    @Option(help: "Run the scenario that this seed generates.")
    var seed: UInt64?

    @Option(help: "Stop after this many events.")
    var steps: Int?

    @Option(
        help: ArgumentHelp(
            "Select the kind of scenario: founding (cluster bootstrap), crowds (bootstrap with "
                + "more machines than the policy allows), leases, or nodes (complete nodes).",
            valueName: "kind"))
    var world = SimulationKind.bootstrapping

    @Option(help: ArgumentHelp("Write every event to this file.", valueName: "file"))
    var log: String?

    @Option(help: ArgumentHelp("Replay the events in this file.", valueName: "file"))
    var replay: String?

    @Option(help: "Run this many seeds and list those that violate an invariant.")
    var seeds: UInt64?

    @Option(help: "Start --seeds at this seed.")
    var first: UInt64 = 0

    @Option(
        help: ArgumentHelp(
            "Record finished batches of --seeds in this file, and skip them next time.",
            valueName: "file"))
    var progress: String?

    @Option(help: "Run this many scenarios in parallel.")
    var threads = 2

    @OptionGroup var output: OutputOptions

    func validate() throws {
        let wishes = [seed != nil, replay != nil, seeds != nil].count { $0 }
        guard wishes == 1 else {
            throw ValidationError("specify exactly one of --seed, --seeds and --replay")
        }
        if steps.map({ $0 < 1 }) == true { throw ValidationError("--steps must be at least 1") }
        if !(1...1_024).contains(threads) {
            throw ValidationError("--threads must be between 1 and 1024")
        }
        if let seeds, seeds == 0 || seeds > .max - first {
            throw ValidationError(
                "--seeds must be at least 1, and --first plus --seeds must fit in 64 bits")
        }
        if log != nil, seed == nil || world != .bootstrapping {
            throw ValidationError("--log requires --seed and --world founding")
        }
        if replay != nil, world != .bootstrapping {
            throw ValidationError("--replay requires --world founding")
        }
        if steps != nil, seeds != nil || world == .nodes {
            throw ValidationError("--steps cannot be used with --seeds or --world nodes")
        }
        if progress != nil, seeds == nil {
            throw ValidationError("--progress requires --seeds")
        }
    }

    func run() async throws {
        let run = SimulationRun(world: world, steps: steps)
        if let replay {
            try show(try run.replayLog(replay))
        } else if let seeds {
            let batch = SeedBatch(world: world, seeds: first..<first + seeds, progress: progress)
            let report = try await batch.run(threads: threads)
            try output.show(report) { report.text }
            if !report.broken.isEmpty { exitProgram(.operatingFailure) }
        } else if let seed {
            try show(try run.simulate(seed, log: log))
        }
    }

    private func show(_ report: SimulationReport) throws {
        try output.show(report) { report.text }
        if report.hasFailed { exitProgram(.operatingFailure) }
    }

}

extension SimulationKind: ExpressibleByArgument {
    package init?(argument: String) {
        self.init(rawValue: argument.lowercased())
    }
}
