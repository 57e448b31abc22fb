import Cryptography
import Foundation
import Ledger
import LinuxIO
import MeshBase
import Runtime
import Storage
import Testing

@Suite("Quarantine after a crash")
struct QuarantineTests {
    private func withDirectory(_ body: (String) throws -> Void) throws {
        let path = NSTemporaryDirectory() + "trap-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try body(path)
    }

    private func entry(of number: UInt8) -> LedgerEntry {
        let signer = SigningKey(seed: SecretBytes(copying: [UInt8](repeating: number, count: 32)))
        return .policy(
            key: "word", value: [number], meshID: [UInt8](repeating: 1, count: 16), rootKey: signer)
    }

    @Test("Entries that were being processed during a crash stay quarantined")
    func entries() throws {
        try withDirectory { path in
            let entries = (1...3).map { entry(of: $0).encode() }
            let guilty = sha256(entries[1])
            do {
                let store = try NodeStore(StateDirectory(StateLocation(path: path)))
                store.append(entries)
                store.quarantineAfterCrash(
                    CrashRecord(isStart: false, entries: [guilty]), trustedOwners: [])
                #expect(store.quarantine == [guilty])
                #expect(store.notes.contains { $0.contains("1 ledger entries") })
            }
            let next = try NodeStore(StateDirectory(StateLocation(path: path)))
            #expect(next.quarantine == [guilty])
            #expect(next.restored.ledgerEntries.count == 3, "the ledger refuses it")
        }
    }

    @Test("A crash during startup discards other nodes' entries")
    func start() throws {
        try withDirectory { path in
            let (own, others) = (entry(of: 1), entry(of: 2))
            do {
                let store = try NodeStore(StateDirectory(StateLocation(path: path)))
                store.append([own.encode(), others.encode()])
            }
            do {
                let store = try NodeStore(StateDirectory(StateLocation(path: path)))
                store.quarantineAfterCrash(
                    CrashRecord(isStart: true, entries: []), trustedOwners: [own.owner])
                #expect(store.restored.ledgerEntries == [own.encode()])
            }
            let next = try NodeStore(StateDirectory(StateLocation(path: path)))
            #expect(next.restored.ledgerEntries == [own.encode()])
        }
    }

    /// Uses the format that the signal handler writes.
    @Test("The previous run's crash record is read only once")
    func record() throws {
        try withDirectory { path in
            #expect(
                try CrashRecord.exchange(
                    in: LinuxFileSystem().open(path, .readWriteCreating).rawValue) == nil)
            let digests = [entry(of: 1), entry(of: 2)].map { sha256($0.encode()) }
            let bytes = Array("EVtr".utf8) + [0, 2] + digests.flatMap(\.bytes)
            try Data(bytes + [UInt8](repeating: 0, count: 64 * 32 - 64)).write(
                to: URL(filePath: path))
            #expect(
                try CrashRecord.exchange(
                    in: LinuxFileSystem().open(path, .readWriteCreating).rawValue)
                    == CrashRecord(isStart: false, entries: digests))
            #expect(
                try CrashRecord.exchange(
                    in: LinuxFileSystem().open(path, .readWriteCreating).rawValue) == nil)
        }
    }
}
