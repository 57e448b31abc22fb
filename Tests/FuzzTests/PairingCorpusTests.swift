import FuzzInput
import PairingFuzzing
import Testing

/// What fuzzing found worth keeping is tried at every run; a failure traps and ends the run.
@Suite struct PairingCorpusTests {
    @Test func theCorpusKeepsAllPromises() throws {
        let seeds = try Corpus.seeds(of: "pairing")
        #expect(seeds.count >= 15)
        for bytes in seeds {
            // Every part takes every input.
            for choice: UInt8 in 0..<6 { fuzzPairing([choice] + bytes.dropFirst()) }
            for count in 0..<min(bytes.count, 32) { fuzzPairing(Array(bytes[..<count])) }
            for index in bytes.indices.prefix(64) {
                for flip: UInt8 in [1, 0x80] {
                    var changed = bytes
                    changed[index] ^= flip
                    fuzzPairing(changed)
                }
            }
        }
    }
}
