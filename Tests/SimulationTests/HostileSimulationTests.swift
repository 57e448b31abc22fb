import Glibc
import MeshBase
import Simulator
import Testing

/// Injects loss, duplication, reordering, partitions, crashes during writes, wrong and drifting
/// clocks, lost disks, address changes and datastore failures for 90 seconds. The invariants must
/// hold, and within another 180 seconds there must be one mesh with one cluster. Set
/// `WORLD_SEEDS=1000` for more seeds.
@Suite("Complete nodes under random faults")
struct HostileSimulationTests {
    @Test(
        "The mesh stays safe during faults and converges afterward",
        arguments: 1...UInt64(setting("WORLD_SEEDS", default: 40)))
    func aWorldStaysSafeAndBecomesWell(seed: UInt64) {
        let trial = Trial(.hostile(seed: seed))
        #expect(trial.problems.isEmpty, "\(trial.story())")
    }

    @Test(
        "The seed in EDGEVPN_SEED passes, or fails with its full trace",
        .enabled(if: getenv("EDGEVPN_SEED") != nil)) func chosenSeed() throws
    {
        let text = try #require(getenv("EDGEVPN_SEED").map { String(cString: $0) })
        let trial = Trial(.hostile(seed: try #require(UInt64(text))))
        #expect(trial.problems.isEmpty, "\(trial.story(lines: .max))")
    }
}
