import DHTFuzzing
import FuzzInput
import Testing

/// Datagrams of other programs and what fuzzing found, tried at every run; a failure traps and ends
/// the run.
@Suite struct DHTCorpusTests {
    @Test func theCorpusKeepsAllPromises() throws {
        let seeds = try Corpus.seeds(of: "dht")
        #expect(seeds.count >= 20)
        for bytes in seeds {
            // Every part takes every input.
            for choice: UInt8 in 0..<6 { fuzzDHT([choice] + bytes.dropFirst()) }
            for count in 0..<min(bytes.count, 64) { fuzzDHT(Array(bytes[..<count])) }
            for index in bytes.indices.prefix(256) {
                for flip: UInt8 in [1, 0x80] {
                    var changed = bytes
                    changed[index] ^= flip
                    fuzzDHT(changed)
                }
            }
        }
    }
}
