import Glibc
import ProcessSupport
import Simulator

/// Runs a range of seeds, and can resume from a progress file.
package struct SeedBatch {
    private let world: SimulationKind
    private let seeds: Range<UInt64>
    private let progress: String?

    package init(world: SimulationKind, seeds: Range<UInt64>, progress: String?) {
        self.world = world
        self.seeds = seeds
        self.progress = progress
    }

    /// A batch takes at most a minute, so an interruption loses little work.
    private var partSize: UInt64 { world == .nodes ? 10 : 1_000 }

    /// Prints each violation to standard error when it is found.
    package func run(threads: Int) async throws -> SeedBatchReport {
        var handle: Int32 = -1
        defer { if handle >= 0 { close(handle) } }
        var done = SeedProgress(kind: world, first: seeds.lowerBound)
        if let progress {
            handle = open(progress, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
            guard handle >= 0 else { throw unwritable(progress, option: "--progress") }
            let text = try contents(of: progress, option: "--progress")
            guard let found = SeedProgress(kind: world, first: seeds.lowerBound, text: text) else {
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
        let end = seeds.upperBound
        let kind = world
        while done.next < end {
            let part = done.next..<min(done.next + partSize, end)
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
                writeLine(line, to: handle)
                fsync(handle)
            }
        }
        return SeedBatchReport(done)
    }
}

/// The summary of a run of many seeds.
package struct SeedBatchReport: Encodable {
    var world: String
    var seeds: UInt64
    var events: UInt64
    var decided: UInt64
    var whole: UInt64
    /// The seeds that violated an invariant.
    package var broken: [UInt64]

    init(_ progress: SeedProgress) {
        world = progress.kind.rawValue
        seeds = progress.count
        events = progress.events
        decided = progress.decided
        whole = progress.whole
        broken = progress.broken
    }

    package var text: String {
        let mean = seeds == 0 ? 0 : events / seeds
        var text = "\(seeds) scenarios, \(events) events, \(mean) each"
        if world == SimulationKind.bootstrapping.rawValue {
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
