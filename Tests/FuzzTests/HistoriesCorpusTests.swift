import FuzzInput
import MembersFuzzing
import Testing

/// What fuzzing found worth keeping is played at every run; a failure traps and ends the run.
@Suite struct HistoriesCorpusTests {
    @Test func noHistoryOfMembersEndsANode() throws {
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

    /// Fifteen machines take the name that another one has, each time that it got a new one.
    @Test func aMachineWhoseNamesAreAllTakenHasOneStill() {
        for victim in UInt8(0)..<16 {
            let others = (UInt8(0)..<16).filter { $0 != victim }
            fuzzHistory([0, victim, 1, 120] + others.flatMap { [6, $0, 1, victim, 4, 0, 1, 1] })
        }
    }
}
