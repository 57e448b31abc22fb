import Bootstrap
import Leases
import MeshBase
import SimulationSupport
import Testing

/// Records and messages with fields of a later release.
@Suite("Forward compatibility")
struct LaterRecordTests {
    private static let signer = KeyedHashSigner(node: nodeID(0))

    private func encode(_ kind: UInt8, _ body: [UInt8]) -> [UInt8] {
        [1, kind] + nodeID(3).bytes.bytes + [0, 0, 0, 1] + body + [UInt8](repeating: 0, count: 64)
    }

    @Test("Unknown fields are ignored in a status and rejected in a vote")
    func messages() throws {
        let status = try BootstrapMessage(decoding: encode(2, [0b1110_0001, 9, 9]))
        guard case .status(let said) = status.body else {
            Issue.record("it is no status")
            return
        }
        #expect(said.votes && !said.mayFound && !said.knowsOutcome)
        let hold = [UInt8](repeating: 1, count: 8)
        #expect(throws: Never.self) { try BootstrapMessage(decoding: encode(9, hold)) }
        #expect(throws: DecodingFailure.trailingBytes) {
            try BootstrapMessage(decoding: encode(9, hold + [9]))
        }
    }

    /// A bootstrap record with empty registers, in this release's layout.
    private var record: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(2))
        writer.write(short: testMesh)
        writer.write(nodeID(0))
        writer.write(Self.configuration.policy?.hash ?? .zero)
        writer.write(UInt32(1))
        // Flags, started generation, two empty registers, no abandonment, no reset, no voters.
        writer.write(raw: [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0])
        return writer.bytes
    }

    private static let configuration = BootstrapConfiguration(
        meshID: testMesh, policy: BootstrapPolicy(voterLimit: 3), node: nodeID(0), isVoter: true,
        isDurable: true, mayFound: true, hasLocalData: false)

    @Test("A later release's fields are preserved when a record is rewritten")
    func rewritePreservesUnknownFields() throws {
        #expect(try BootstrapRecord(decoding: record).encoded == record)
        var later = record + [7, 7, 7]
        later[1 + 1 + testMesh.count + 32 + 32 + 4] = 0x80
        #expect(try BootstrapRecord(decoding: later).encoded == later)
        let leases: [UInt8] = [1, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 8, 8]
        #expect(try LeaseRecord(decoding: leases).encoded == leases)
    }

    @Test("A record with a later layout version is not overwritten, and the node does not vote")
    func laterLayout() {
        var later = record
        later[0] = 5
        let now = BootInstant(nanoseconds: 1_000_000_000)
        var bootstrapping = BootstrapElection(
            configuration: Self.configuration, restoring: later, at: now, signer: Self.signer)
        var random = SeededGenerator(seed: 1)
        var actions: [BootstrapAction] = []
        withCoreContext(at: now, random: &random, into: &actions) {
            bootstrapping.voterSeen(nodeID(1), &$0)
        }
        withCoreContext(at: now + .seconds(60), random: &random, into: &actions) {
            bootstrapping.timeout(&$0)
        }
        #expect(
            !actions.contains { if case .persist = $0 { true } else { false } }, "\(actions)")
        #expect(bootstrapping.view.votingProblem?.contains("newer release") == true)
    }
}
