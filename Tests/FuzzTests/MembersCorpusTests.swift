import FuzzInput
import MembersFuzzing
import Prerequisites
import Testing

/// Replays the saved fuzzing corpus. A failure traps and ends the test run.
@Suite("Member input fuzz corpus", .needsReleaseBuild)
struct MembersCorpusTests {
    @Test("Member input invariants hold for the corpus and its mutations")
    func memberCorpusKeepsInvariants() throws {
        let seeds = try Corpus.seeds(of: "members")
        #expect(seeds.count >= 20)
        for bytes in seeds {
            // Run every input against every target.
            for choice: UInt8 in 0..<5 { fuzzMembers([choice] + bytes.dropFirst()) }
            for count in 0..<min(bytes.count, 32) { fuzzMembers(Array(bytes[..<count])) }
            for index in bytes.indices.prefix(64) {
                for flip: UInt8 in [1, 0x80] {
                    var changed = bytes
                    changed[index] ^= flip
                    fuzzMembers(changed)
                }
            }
        }
    }
}
