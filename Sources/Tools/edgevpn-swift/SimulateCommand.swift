import ArgumentParser
import ClusterHost
import Glibc
import ProcessSupport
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

    @Option(name: .long, help: "Run the scenario that this seed generates.")
    var seed: UInt64?

    @Option(name: .long, help: "Stop after this many events.")
    var steps: Int?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Select the kind of scenario: founding (cluster bootstrap), crowds (bootstrap with "
                + "more machines than the policy allows), leases, or nodes (complete nodes).",
            valueName: "kind"))
    var world = SimulationKind.founding

    @Option(
        name: .long, help: ArgumentHelp("Write every event to this file.", valueName: "file"))
    var log: String?

    @Option(
        name: .long, help: ArgumentHelp("Replay the events in this file.", valueName: "file"))
    var replay: String?

    @Option(name: .long, help: "Run this many seeds and list those that violate an invariant.")
    var seeds: UInt64?

    @Option(name: .long, help: "Start --seeds at this seed.")
    var first: UInt64 = 0

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Record finished batches of --seeds in this file, and skip them next time.",
            valueName: "file"))
    var progress: String?

    @Option(name: .long, help: "Run this many scenarios in parallel.")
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
        if log != nil, seed == nil || world != .founding {
            throw ValidationError("--log requires --seed and --world founding")
        }
        if replay != nil, world != .founding {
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
        if let replay {
            try replayLog(replay)
        } else if let seeds {
            try await campaign(seeds)
        } else if let seed {
            try play(seed)
        }
    }

    // MARK: - One run

    private func play(_ seed: UInt64) throws {
        let told: SimulationReport
        switch world {
        case .founding:
            let world = FoundingSimulation(seed: seed, keeping: log == nil ? .story : .everything)
            world.run(steps: steps ?? .max)
            if let log { try save(FoundingLog.lines(of: world), to: log) }
            told = SimulationReport(world)
        case .crowds:
            let world = FoundingSimulation(scenario: .crowded(seed), seed: seed, keeping: .story)
            world.run(steps: steps ?? .max)
            told = SimulationReport(world)
        case .leases:
            var world = LeaseSimulation(seed: seed, recordsTrace: true)
            world.run(steps: steps ?? .max)
            told = SimulationReport(
                headline: "seed \(seed): six machines and one lease", lines: world.story,
                events: world.events, violation: world.violation)
        case .nodes:
            let trial = Trial(.hostile(seed: seed))
            told = SimulationReport(
                headline: "seed \(seed): \(trial.simulation.options.machines) complete nodes",
                lines: trial.simulation.story, events: trial.simulation.steps,
                violation: trial.problems.isEmpty ? nil : trial.problems.joined(separator: "; "))
        }
        try show(told)
    }

    private func replayLog(_ file: String) throws {
        let text = String(decoding: try contents(of: file, option: "--replay"), as: UTF8.self)
        if NodeLogReplay.recognizes(text) { return try replayNodeLog(text, file) }
        let log: FoundingLog
        do throws(FoundingLogProblem) {
            log = try FoundingLog(text)
        } catch {
            throw CommandFailure.usageError(
                "--replay", "\(file): \(error)",
                fix: "create a log with `simulate --seed N --log FILE` or `up --bootstrap-log "
                    + "FILE`")
        }
        let (world, isSame) = log.replay(steps: steps ?? .max)
        var told = SimulationReport(world)
        told.replaysExactly = isSame
        try show(told)
    }

    private func replayNodeLog(_ text: String, _ file: String) throws {
        let replay: NodeLogReplay
        do throws(FoundingLogProblem) {
            replay = try NodeLogReplay(
                text, steps: steps ?? .max, datastores: Datastore.kinds)
        } catch {
            throw CommandFailure.usageError(
                "--replay", "\(file): \(error)",
                fix: "use the log as the node wrote it, or edit only values")
        }
        try show(SimulationReport(replay))
    }

    private func show(_ story: SimulationReport) throws {
        try output.show(story) { story.text }
        if story.violation != nil || story.difference != nil { exitProgram(.operatingFailure) }
    }

    private func save(_ lines: [String], to file: String) throws {
        let handle = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
        guard handle >= 0 else { throw unwritable(file, option: "--log") }
        write(bytes: Array((lines.joined(separator: "\n") + "\n").utf8), to: handle)
        close(handle)
    }

    private func contents(of file: String, option: String) throws -> [UInt8] {
        do throws(ReadFailure) {
            // The log of a long run is several megabytes.
            return try readFile(file, limit: 1 << 28)
        } catch {
            throw CommandFailure.usageError(
                option, "cannot read \(file)", fix: "specify a readable file")
        }
    }

    private func unwritable(_ file: String, option: String) -> CommandFailure {
        .usageError(option, "cannot write \(file)", fix: "specify a file in a writable directory")
    }

    // MARK: - Many runs

    /// A batch takes a few seconds, so an interruption loses little work.
    private static let partSize: UInt64 = 1_000

    private func campaign(_ seeds: UInt64) async throws {
        var handle: Int32 = -1
        var done = SeedProgress(kind: world, first: first)
        if let progress {
            handle = open(progress, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
            guard handle >= 0 else { throw unwritable(progress, option: "--progress") }
            let text = String(
                decoding: try contents(of: progress, option: "--progress"), as: UTF8.self)
            guard let found = SeedProgress(kind: world, first: first, text: text) else {
                throw CommandFailure.usageError(
                    "--progress", "\(progress) belongs to a different run",
                    fix: "specify another file")
            }
            done = found
            // Drop an incomplete last line; its batch runs again.
            let whole = text.utf8.lastIndex(of: 10).map {
                text.utf8.distance(from: text.startIndex, to: $0) + 1
            }
            ftruncate(handle, off_t(whole ?? 0))
        }
        let end = first + seeds
        let kind = world
        while done.next < end {
            let part = done.next..<min(done.next + Self.partSize, end)
            let outcomes = await SeedRunner.run(part, lanes: threads) {
                SeedRunner.outcome(of: kind, seed: $0)
            }
            for outcome in outcomes {
                if let violation = outcome.violation {
                    printError("seed \(outcome.seed): \(violation)")
                }
            }
            let line = done.add(outcomes)
            if handle >= 0 {
                write(bytes: Array("\(line)\n".utf8), to: handle)
                fsync(handle)
            }
        }
        let summary = CampaignSummary(done)
        try output.show(summary) { summary.text }
        if !done.broken.isEmpty { exitProgram(.operatingFailure) }
    }
}

extension SimulationKind: ExpressibleByArgument {
    package init?(argument: String) {
        self.init(rawValue: argument.lowercased())
    }
}

/// The report of one run.
private struct SimulationReport: Encodable {
    var headline: String
    var lines: [String]
    var standing: [String] = []
    var events: Int
    var violation: String?
    /// Whether a replay reached the log's final state.
    var replaysExactly: Bool?
    /// The first line at which a node's log differs from its replay.
    var difference: Difference?

    struct Difference: Encodable {
        /// 1-based.
        var line: Int
        var written: String
        var replayed: String
    }
}

extension SimulationReport {
    init(_ world: FoundingSimulation) {
        headline = world.headline
        lines = world.story
        standing = world.standing
        events = world.eventCount
        violation = world.violation
    }

    init(_ replay: NodeLogReplay) {
        headline = "bootstrap log of a node" + (replay.isFull ? ", up to its size limit" : "")
        lines = replay.story
        standing = replay.standing
        events = replay.steps
        violation = replay.violation
        replaysExactly = replay.difference == nil
        difference = replay.difference.map {
            Difference(line: $0.line, written: $0.written, replayed: $0.replayed)
        }
    }

    var text: String {
        var all = [headline] + lines + standing
        if let difference {
            all.append("line \(difference.line) in the log:    \(difference.written)")
            all.append("line \(difference.line) in the replay: \(difference.replayed)")
        }
        if let replaysExactly {
            all.append(
                replaysExactly
                    ? "the replay matches the log"
                    : "the replay differs from the log")
        }
        all.append(
            "\(counted(events, "event")); "
                + (violation.map { "BROKEN: \($0)" } ?? "all invariants hold"))
        return all.joined(separator: "\n")
    }
}

/// The summary of a run of many seeds.
private struct CampaignSummary: Encodable {
    var world: String
    var seeds: UInt64
    var events: UInt64
    var decided: UInt64
    var whole: UInt64
    /// The seeds that violated an invariant.
    var broken: [UInt64]

    init(_ progress: SeedProgress) {
        world = progress.kind.rawValue
        seeds = progress.count
        events = progress.events
        decided = progress.decided
        whole = progress.whole
        broken = progress.broken
    }

    var text: String {
        let mean = seeds == 0 ? 0 : events / seeds
        var text = "\(seeds) scenarios, \(events) events, \(mean) each"
        if world == SimulationKind.founding.rawValue {
            text +=
                "; \(decided) decided after the faults ended, \(whole) with all servers and "
                + "agents"
        } else if world == SimulationKind.crowds.rawValue {
            text +=
                "; \(decided) decided after the faults ended, \(whole) with two isolated groups "
                + "that each bootstrapped a cluster"
        }
        return text + "; "
            + (broken.isEmpty
                ? "all invariants hold"
                : "BROKEN: \(broken.map(String.init).joined(separator: " "))")
    }
}
