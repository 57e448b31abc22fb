import AccessFuzzing
import DHTFuzzing
import FuzzInput
import MembersFuzzing
import NamesFuzzing
import PacketsFuzzing
import PairingFuzzing
import PathsFuzzing
import Prerequisites
import Testing

/// Replays the inputs from long fuzzing runs. A failure traps and ends the test run. The `daemon`
/// target is replayed in the namespace tests.
@Suite("Inputs from long fuzzing runs", .needsReleaseBuild)
struct FoundInputsTests {
    private static let parts: [String: @Sendable ([UInt8]) -> Void] = [
        "names": fuzzNames, "multicast": fuzzMulticast, "paths": fuzzPaths,
        "contacts": fuzzContacts, "dht": fuzzDHT, "pairing": fuzzPairing, "packets": fuzzPackets,
        "members": fuzzMembers, "histories": fuzzHistory, "cluster": fuzzCluster,
        "access": fuzzAccess,
    ]

    @Test(
        "Invariants hold for every input saved from long fuzzing runs",
        arguments: parts.keys.sorted())
    func savedInputsKeepInvariants(of part: String) throws {
        let inputs = try Corpus.found(for: part)
        #expect(inputs.count >= 10)
        inputs.forEach(try #require(Self.parts[part]))
    }

    @Test(
        "Invariants hold for every contacts and multicast seed",
        arguments: ["contacts", "multicast"])
    func seedsKeepInvariants(of part: String) throws {
        let inputs = try Corpus.seeds(of: part)
        #expect(inputs.count >= 20)
        inputs.forEach(try #require(Self.parts[part]))
    }
}
