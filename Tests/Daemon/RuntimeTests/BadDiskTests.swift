import Cryptography
import Foundation
import Ledger
import MeshBase
import MeshNode
import Runtime
import Storage
import Testing

enum FileDamage: CaseIterable {
    case wrongBit, half, empty, removal

    func apply(to path: String) throws {
        let file = URL(filePath: path)
        var bytes = try Data(contentsOf: file)
        switch self {
        case .wrongBit: bytes[bytes.count / 2] ^= 1
        case .half: bytes = bytes.prefix(bytes.count / 2)
        case .empty: bytes = Data()
        case .removal: return try FileManager.default.removeItem(at: file)
        }
        try bytes.write(to: file)
    }
}

extension NodeStore {
    /// Writes any record on the calling thread.
    func write(_ record: DurableRecord) throws(StorageError) { try write(record, others: save) }
}

@Suite("A damaged, read-only or stalled state disk")
final class BadDiskTests {
    private let path = NSTemporaryDirectory() + "bad-disk-\(UUID().uuidString.prefix(8))"
    private let disk = FillingDisk()

    deinit { try? FileManager.default.removeItem(atPath: path) }

    private func directory() throws -> StateDirectory {
        try StateDirectory(StateLocation(path: path), fileSystem: disk)
    }
    private func open() throws -> NodeStore { try NodeStore(directory()) }

    @Test(
        "A damaged file is read from its copy if it has one, and otherwise counts as missing",
        arguments: FileDamage.allCases)
    func smallFiles(damage: FileDamage) throws {
        let directory = try directory()
        for name in StateFile.allCases
        where name.recovery != .twoSlots && ![.adminLog, .ledger, .lock, .trap].contains(name) {
            let file = AtomicFile(
                name: name.rawValue, kind: FileKind(tag: "test", version: 1), limit: 8,
                in: directory)
            for value: UInt8 in [1, 2] { try file.store([value]) }
            try damage.apply(to: directory.path(of: file.name))
            let survives = name.recovery == .copied && damage != .removal
            #expect(try file.load()?.payload == (survives ? [2] : nil), "\(name)")
            #expect(directory.repairCopies() == (survives ? [directory.path(of: file.name)] : []))
        }
    }

    @Test("A damaged ledger loses no revocation", arguments: FileDamage.allCases)
    func ledger(damage: FileDamage) throws {
        let key = SigningKey(seed: SecretBytes(.zero))
        let entries = [
            LedgerEntry.policy(
                key: "revoked", value: [1], meshID: [UInt8](repeating: 1, count: 16), rootKey: key
            ).encode()
        ]
        try open().store(entries, on: key.publicKey, at: .zero, ledger: entries)
        for name in ["ledger", "revocations", "ledger"] {
            try damage.apply(to: "\(path)/\(name)")
            #expect(try open().restored.ledgerEntries == entries)
        }
    }

    @Test("A read-only directory opens with its state, and without the right to vote")
    func readOnly() throws {
        try open().write(.leases([8]))
        disk.room = .readOnly
        let store = try open()
        #expect(!store.savesVotes && !store.hasLostVotes && store.restored.leases == [8])
        store.append([[1]])
        #expect(store.problem?.description.contains("Read-only") == true)
    }

    @Test(
        "After a failed vote, no later vote or voter is stored until the disk works",
        arguments: [FillingDisk.Room.none, .stalled])
    func failedVote(room: FillingDisk.Room) async throws {
        let store = try open()
        try store.write(.leases([1]))
        store.disk.setLimit(.milliseconds(20))
        disk.room = room
        for record: DurableRecord in [
            .leases([2]), .leaseVoters([3]), .leases([4]), .peerCache([5]),
        ] { try store.write(record) }
        let saved = store.leases.saved
        #expect(!saved.isWritable && saved.record == [1] && saved.voters == nil)

        store.disk.setLimit(.seconds(60))
        disk.room = .enough
        for _ in 0..<6_000 where store.problem ?? store.leases.problem != nil {
            try await Task.sleep(for: .milliseconds(10))
            store.leases.reopen()
            store.writePending(ledger: [])
        }
        #expect(store.problem == nil && [[1], [2]].contains(store.leases.saved.record))
        try store.write(.leases([6]))
        #expect(store.leases.saved.record == [6])
    }

    @Test("Changes return while the disk hangs, and are saved in order once it works")
    func slowDisk() async throws {
        do {
            let writer = StateWriter(try open(), node: NodeID(.zero), waitLimit: .zero)
            disk.room = .stalled
            for value: UInt8 in 1...50 {
                writer.write(.peerCache([value]))
                writer.write(entries: [[value]], of: { [] })
            }
            writer.write(.adminLog([1], isAppended: false))
            #expect(!writer.status.isAdminLogSaved)
            disk.room = .enough
            let status = await withCheckedContinuation { done in
                writer.notify { done.resume(returning: $0) }
            }
            #expect(status.problem == nil && writer.status.isAdminLogSaved)
        }
        var restored: RestoredState?
        // The writer's thread releases the directory's lock when it has returned.
        for _ in 0..<6_000 where restored == nil {
            try await Task.sleep(for: .milliseconds(10))
            restored = try? open().restored
        }
        #expect(restored?.peerCache == [50] && restored?.ledgerEntries == (1...50).map { [$0] })
    }
}
