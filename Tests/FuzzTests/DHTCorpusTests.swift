import DHTFuzzing
import FuzzInput
import Prerequisites
import Testing

/// Replays datagrams from other DHT implementations and fuzzer findings. A failure traps and ends
/// the test run.
@Suite("DHT fuzz corpus", .needsReleaseBuild)
struct DHTCorpusTests {
    @Test("DHT invariants hold for the corpus and its mutations")
    func dhtCorpusKeepsInvariants() throws {
        let seeds = try Corpus.seeds(of: "dht")
        #expect(seeds.count >= 20)
        for bytes in seeds {
            // Run every input against every target.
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
