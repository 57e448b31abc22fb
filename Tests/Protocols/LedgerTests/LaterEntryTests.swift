import Cryptography
import Ledger
import MeshBase
import Testing

/// Entries with flags and fields of a later release.
@Suite("Entries from later releases")
struct LaterEntryTests {
    /// Encodes `entry` with an unknown flag and extra fields, signed by its owner.
    private func later(_ entry: LedgerEntry, by key: SigningKey) -> [UInt8] {
        var fields = Array(entry.encode().dropLast(64))
        fields[1] |= 0x40
        fields += [0xAB, 0xCD, 0xEF]
        var writer = ByteWriter()
        writer.write(shortText: "edgevpn-swift ledger entry 1")
        writer.write(raw: LedgerNetwork.meshID)
        writer.write(raw: fields)
        return fields + key.sign(writer.bytes).bytes
    }

    @Test("An entry with unknown flags and fields is accepted and forwarded unchanged")
    func forwardsUnknownFieldsUnchanged() throws {
        var author = TestLedger(1)
        let bytes = later(try author.put("machines", "self", [1, 2]), by: ledgerKey(1))
        let entry = try LedgerEntry(decoding: bytes)
        #expect(entry.value == [1, 2] && !entry.isTombstone)
        #expect(entry.isSigned(meshID: LedgerNetwork.meshID))
        #expect(entry.encode() == bytes && entry.encodedCount == bytes.count)

        var other = TestLedger(2)
        other.connect(author.state.local)
        other.connect(ledgerKey(3).publicKey)
        other.actions = []
        other.receive([6] + framed(author.certificate) + framed(entry), from: author.state.local)
        #expect(other.state.allEntries.contains(entry))
        #expect(other.sends.contains { $0.first == 6 && $0.suffix(bytes.count) == bytes[...] })
    }

    @Test("An entry with an unknown layout does not affect others in the same message")
    func unknownLayoutSparesOtherEntries() throws {
        var author = TestLedger(1)
        let entry = try author.put("dns", "host", [1])
        var unknown = ByteWriter()
        unknown.write(long: [2, 9, 9])
        var other = TestLedger(2)
        other.connect(author.state.local)
        other.receive(
            [6] + framed(author.certificate) + unknown.bytes + framed(entry),
            from: author.state.local)
        #expect(other.state.allEntries.contains(entry))
    }
}
