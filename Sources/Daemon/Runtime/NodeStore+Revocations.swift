import Ledger
import MeshBase
import MeshNode
import Storage

/// A second copy of the ledger's revocations, so that a damaged ledger readmits no machine. The payload
/// has each entry after its length of four bytes.
extension NodeStore {
    static func isRevocation(_ entry: [UInt8]) -> Bool {
        (try? LedgerEntry(decoding: entry))?.bucket == LedgerBucket.policy
    }

    func saveRevocations(in entries: some Sequence<[UInt8]>) {
        var writer = ByteWriter()
        for entry in entries where Self.isRevocation(entry) {
            writer.write(UInt32(clamping: entry.count))
            writer.write(raw: entry)
        }
        replace(revocations, with: writer.bytes)
    }

    /// Gives each of the two files the revocations that only the other has.
    func restoreRevocations() {
        var reader = ByteReader((try? revocations.load())?.payload ?? [])
        var copied: [[UInt8]] = []
        while let count = try? reader.readUInt32(),
            let entry = try? reader.readBytes(Int(clamping: count))
        {
            copied.append(entry)
        }
        let present = Set(restored.ledgerEntries.filter(Self.isRevocation))
        let lost = copied.filter { !present.contains($0) }
        restored.ledgerEntries += lost
        if !lost.isEmpty { append(lost) }
        if !present.isSubset(of: copied) { saveRevocations(in: restored.ledgerEntries) }
    }
}
