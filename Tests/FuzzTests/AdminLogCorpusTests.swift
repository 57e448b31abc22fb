import AdminLogFuzzing
import FuzzInput
import Prerequisites
import Testing

/// Replays the saved fuzzing corpus. A failure traps and ends the test run.
@Suite("Admin log fuzz corpus", .needsReleaseBuild)
struct AdminLogCorpusTests {
    @Test("Admin log invariants hold for the corpus and its mutations")
    func corpus() throws {
        let seeds = try Corpus.seeds(of: "admin")
        #expect(seeds.count >= 8)
        for bytes in seeds {
            for choice: UInt8 in 0..<4 { fuzzAdminLog([choice] + bytes.dropFirst()) }
            for index in bytes.indices.prefix(32) {
                var changed = bytes
                changed[index] ^= 0x21
                fuzzAdminLog(changed)
            }
        }
    }
}
