import Cryptography
import Ledger
import MeshBase
import StateComparison

/// One ledger by itself, with its actions collected.
struct TestLedger {
    var state: LedgerState
    var now = BootInstant(nanoseconds: 9_000_000_000)
    var random = SeededGenerator(seed: 3)
    var actions: [LedgerAction] = []

    init(
        _ number: UInt64, meshID: [UInt8] = LedgerNetwork.meshID, restored: [LedgerEntry] = [],
        verifier: (@Sendable ([UInt8]) -> NodeID?)? = nil
    ) {
        var configuration = ledgerConfiguration(ledgerKey(number))
        configuration.meshID = meshID
        if let verifier { configuration.certificateVerifier = verifier }
        state = LedgerState(configuration: configuration, restored: restored, at: now)
        _ = try? put("members", "certificate", ledgerCertificate(state.local))
    }

    var certificate: LedgerEntry {
        guard let entry = state.allEntries.first(where: \.id.isCertificate) else {
            preconditionFailure("an author begins with its certificate")
        }
        return entry
    }

    /// The messages sent so far.
    var sends: [[UInt8]] {
        actions.compactMap { action in
            if case .send(_, let bytes) = action { bytes } else { nil }
        }
    }

    var snapshot: StateSnapshot { StateSnapshot(state) }

    @discardableResult
    mutating func put(_ bucket: String, _ key: String, _ value: [UInt8]) throws -> LedgerEntry {
        try withCoreContext(at: now, random: &random, into: &actions) {
            try state.put(bucket: bucket, key: key, value: value, &$0)
        }
    }

    mutating func delete(_ bucket: String, _ key: String) throws {
        try withCoreContext(at: now, random: &random, into: &actions) {
            try state.delete(bucket: bucket, key: key, &$0)
        }
    }

    mutating func connect(_ node: NodeID) {
        withCoreContext(at: now, random: &random, into: &actions) { state.peerConnected(node, &$0) }
    }

    mutating func receive(_ bytes: [UInt8], from node: NodeID) {
        withCoreContext(at: now, random: &random, into: &actions) {
            state.receive(bytes, from: node, &$0)
        }
    }

    mutating func advance(by duration: Duration) {
        now = now + duration
        withCoreContext(at: now, random: &random, into: &actions) { state.timeout(&$0) }
    }
}

/// Encodes an entry as in a rumor, with a length prefix.
func framed(_ entry: LedgerEntry) -> [UInt8] {
    var writer = ByteWriter()
    writer.write(long: entry.encode())
    return writer.bytes
}
