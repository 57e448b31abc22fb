import DHTFuzzing
import FuzzInput
import Prerequisites
import Testing

/// Replays datagrams from other DHT implementations and fuzzer findings. A failure traps and ends
/// the test run.
@Suite("DHT fuzz corpus", .needsReleaseBuild)
struct DHTCorpusTests {
    @Test("DHT invariants hold for every truncation and bit flip of a list of signals")
    func signalsKeepInvariants() {
        let endpoints: [UInt8] = [2, 4, 45, 18, 1, 2, 0x1A, 0xE1, 4, 192, 168, 1, 2, 0x1A, 0xE1]
        let request: [UInt8] =
            [UInt8](repeating: 9, count: 36) + [2] + endpoints + [1, 0, 0, 0, 5, 1, 0xC3, 0x50]
        let list: [UInt8] =
            [1, 1] + [UInt8](repeating: 9, count: 12) + [UInt8(request.count)] + request
        for index in list.indices {
            fuzzDHT([3] + list[...index])
            for bit in 0..<8 {
                var changed = list
                changed[index] ^= 1 << bit
                fuzzDHT([3] + changed)
            }
        }
    }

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
