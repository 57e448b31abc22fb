import DHTFuzzing
import FuzzInput
import MembersFuzzing
import NamesFuzzing
import PacketsFuzzing
import PairingFuzzing
import PathsFuzzing
import Testing

/// What the long runs found is played at every run; a failure traps and ends the run. The part
/// `daemon` is among the namespace tests.
@Suite struct FoundInputsTests {
    private static let parts: [String: @Sendable ([UInt8]) -> Void] = [
        "names": fuzzNames, "multicast": fuzzMulticast, "paths": fuzzPaths,
        "contacts": fuzzContacts, "dht": fuzzDHT, "pairing": fuzzPairing, "packets": fuzzPackets,
        "members": fuzzMembers, "histories": fuzzHistory, "cluster": fuzzCluster,
    ]

    @Test(arguments: parts.keys.sorted())
    func noInputBreaksAPromise(of part: String) throws {
        let inputs = try Corpus.found(for: part)
        #expect(inputs.count >= 10)
        inputs.forEach(try #require(Self.parts[part]))
    }

    @Test(arguments: ["contacts", "multicast"])
    func noSeedBreaksAPromise(of part: String) throws {
        let inputs = try Corpus.seeds(of: part)
        #expect(inputs.count >= 20)
        inputs.forEach(try #require(Self.parts[part]))
    }
}
