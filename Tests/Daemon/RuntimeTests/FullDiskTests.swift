import Foundation
import MeshNode
import Runtime
import Storage
import Testing

@Suite("A full state disk")
struct FullDiskTests {
    private func withState(_ body: (FillingDisk, StateLocation) throws -> Void) throws {
        let path = NSTemporaryDirectory() + "full-disk-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try body(FillingDisk(), StateLocation(path: path))
    }

    private func open(_ location: StateLocation, _ disk: FillingDisk) throws -> NodeStore {
        try NodeStore(StateDirectory(location, fileSystem: disk))
    }

    @Test("Votes are persisted on a full disk, and other writes are deferred")
    func fullDiskPersistsVotesAndDefersWrites() throws {
        try withState { disk, location in
            do {
                let store = try open(location, disk)
                store.append([[1]])
                disk.room = .inPlaceOnly
                try store.write(.bootstrapping([7]))
                try store.write(.leases([8]))
                try store.write(.leaseVoters([9]))
                try store.write(.peerCache([10]))
                store.append([[2]])
                let fix = try #require(store.problem?.fix)
                #expect(fix.hasPrefix("free up disk space") && store.hasUnsavedLedger)
                store.writePending(ledger: [[1], [2]])
                #expect(store.problem != nil)
            }
            do {
                let killed = try open(location, disk)
                #expect(killed.savesVotes && killed.notes.isEmpty)
                #expect(killed.restored.bootstrapping == [7] && killed.restored.leases == [8])
                #expect(killed.restored.ledgerEntries == [[1]])
                killed.append([[2]])
                try killed.write(.peerCache([11]))
                disk.room = .enough
                killed.append([[3]])
                killed.writePending(ledger: [[1], [2], [3]])
                #expect(killed.problem == nil && !killed.hasUnsavedLedger)
                killed.append([[4]])
            }
            let store = try open(location, disk)
            #expect(store.restored.ledgerEntries == [[1], [2], [3], [4]])
            #expect(store.restored.peerCache == [11])
        }
    }

    @Test("If overwriting fails too, a vote throws and the next start does not vote")
    func noVotes() throws {
        try withState { disk, location in
            do {
                let store = try open(location, disk)
                try store.write(.bootstrapping([7]))
                disk.room = .none
                #expect(throws: StorageError.self) { try store.write(.bootstrapping([8])) }
            }
            do {
                let store = try open(location, disk)
                #expect(!store.savesVotes && !store.hasLostVotes && store.notes.count == 1)
                #expect(store.restored.bootstrapping == [7])
                try store.write(.bootstrapping([9]))
                try store.write(.leases([9]))
            }
            disk.room = .enough
            let store = try open(location, disk)
            #expect(store.savesVotes && store.restored.bootstrapping == [7])
        }
    }
}
