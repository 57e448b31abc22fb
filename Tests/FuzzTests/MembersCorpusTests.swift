import FuzzInput
import MembersFuzzing
import Testing

/// What fuzzing found worth keeping is tried at every run; a failure traps and ends the run.
@Suite struct MembersCorpusTests {
    @Test func theCorpusKeepsAllPromises() throws {
        let seeds = try Corpus.seeds(of: "members")
        #expect(seeds.count >= 20)
        for bytes in seeds {
            // Every part takes every input.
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
