import FuzzInput
import NamesFuzzing
import Prerequisites
import Testing

/// Replays the saved fuzzing corpus. A failure traps and ends the test run.
@Suite("DNS fuzz corpus", .needsReleaseBuild)
struct NamesCorpusTests {
    @Test("DNS invariants hold for the corpus and its mutations")
    func dnsCorpusKeepsInvariants() throws {
        let seeds = try Corpus.seeds(of: "names")
        #expect(seeds.count >= 20)
        for bytes in seeds {
            fuzzNames(bytes)
            // Also try truncations and single-byte mutations.
            for count in 0..<min(bytes.count, 64) { fuzzNames(Array(bytes[..<count])) }
            for index in bytes.indices.prefix(256) {
                for flip: UInt8 in [1, 0x80, 0xFF] {
                    var changed = bytes
                    changed[index] ^= flip
                    fuzzNames(changed)
                }
            }
        }
    }
}
