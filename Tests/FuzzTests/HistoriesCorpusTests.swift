import FuzzInput
import MembersFuzzing
import Prerequisites
import Testing

/// Replays the saved fuzzing corpus. A failure traps and ends the test run.
@Suite("Member history fuzz corpus", .needsReleaseBuild)
struct HistoriesCorpusTests {
    @Test("No sequence of member actions in the corpus crashes a node")
    func memberHistoriesNeverCrashNode() throws {
        let seeds = try Corpus.seeds(of: "histories")
        #expect(seeds.count >= 10)
        for bytes in seeds {
            fuzzHistory(bytes)
            fuzzHistory(bytes.reversed())
            for index in bytes.indices.prefix(16) {
                var changed = bytes
                changed[index] ^= 1
                fuzzHistory(changed)
            }
        }
    }

    /// Each time the victim gets a new hostname, one of 15 other members claims it.
    @Test("A node still gets a hostname when others claim all of its fallback names")
    func nodeGetsHostnameWhenFallbacksAreClaimed() {
        for victim in UInt8(0)..<16 {
            let others = (UInt8(0)..<16).filter { $0 != victim }
            fuzzHistory([0, victim, 1, 120] + others.flatMap { [6, $0, 1, victim, 4, 0, 1, 1] })
        }
    }
}
