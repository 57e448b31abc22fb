import ClusterModel
import Foundation
import Runtime
import Storage
import Testing

@Suite("Stored backups")
struct BackupStoreTests {
    @Test("A truncated or altered backup no longer counts, and the last three of them are kept")
    func damage() throws {
        let path = NSTemporaryDirectory() + "backups-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: path) }
        let store = BackupStore(in: try StateDirectory(StateLocation(path: path)))
        func add(_ time: UInt64) throws -> BackupStore.Backup {
            let draft = store.part(nil)
            try store.append([1, 2, 3], to: draft)
            let id = try store.identify(draft, createdUnixSeconds: time, series: "0000000a")
            try store.commit(draft, as: id, keeping: 2)
            return try #require(store.backups.last)
        }
        let intact = try add(0)
        let contents: [[UInt8]] = [[], [1, 2], [1, 2, 4], [1, 2, 3, 0]]
        for (time, content) in zip(UInt64(1)...4, contents) {
            let backup = try add(time)
            #expect(try store.verify(backup))
            try Data(content).write(to: URL(filePath: backup.path))
            #expect(try !store.verify(backup))
            #expect(store.backups == [intact])
        }
        #expect(store.all.map(\.id.createdUnixSeconds) == [0, 2, 3, 4])
    }
}
