import FuzzInput
import PairingFuzzing
import Prerequisites
import Testing

/// Replays the saved fuzzing corpus. A failure traps and ends the test run.
@Suite("Pairing fuzz corpus", .needsReleaseBuild)
struct PairingCorpusTests {
    @Test("Pairing invariants hold for the corpus and its mutations")
    func pairingCorpusKeepsInvariants() throws {
        let seeds = try Corpus.seeds(of: "pairing")
        #expect(seeds.count >= 15)
        for bytes in seeds {
            // Run every input against every target.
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
