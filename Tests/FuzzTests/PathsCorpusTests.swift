import FuzzInput
import PathsFuzzing
import Prerequisites
import Testing

/// Replays the saved fuzzing corpus. A failure traps and ends the test run.
@Suite("Path discovery fuzz corpus", .needsReleaseBuild)
struct PathsCorpusTests {
    @Test("Path discovery invariants hold for the corpus and its mutations")
    func pathCorpusKeepsInvariants() throws {
        let seeds = try Corpus.seeds(of: "paths")
        #expect(seeds.count >= 15)
        for bytes in seeds {
            // Run every input against every target.
            for choice: UInt8 in 0..<5 { fuzzPaths([choice] + bytes.dropFirst()) }
            // Also try truncations and single-byte mutations.
            for count in 0..<min(bytes.count, 64) { fuzzPaths(Array(bytes[..<count])) }
            for index in bytes.indices.prefix(128) {
                for flip: UInt8 in [1, 0x80, 0xFF] {
                    var changed = bytes
                    changed[index] ^= flip
                    fuzzPaths(changed)
                }
            }
        }
    }
}
