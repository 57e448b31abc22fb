import AdminLog
import Cryptography
import Foundation
import MeshBase
import MeshNode
import Runtime
import Storage
import Testing

@Suite("The admin log in the state directory")
final class AdminLogStoreTests {
    private let path = NSTemporaryDirectory() + "admin-log-\(UUID().uuidString.prefix(8))"
    private let disk = FillingDisk()
    private let root = SigningKey(seed: SecretBytes(.zero))
    private var random = SeededGenerator(seed: 1)

    deinit { try? FileManager.default.removeItem(atPath: path) }

    private var configuration: AdminLogConfiguration {
        AdminLogConfiguration(meshID: [UInt8](repeating: 1, count: 16), root: root.publicKey)
    }

    private func open() throws -> (store: NodeStore, log: AdminLogInstance) {
        let store = try NodeStore(StateDirectory(StateLocation(path: path), fileSystem: disk))
        return (store, try store.adminLog.restore(configuration))
    }

    /// Revokes a new node, rotates the secret and stores the result.
    private func revoke(in log: inout AdminLogInstance, _ store: NodeStore) throws {
        let command = try AdminSigner(
            key: root, meshID: configuration.meshID, state: log.state, now: WallTime(seconds: 0)
        ).withdraw([NodeID(random.bytes32())], secret: SecretBytes(random.bytes32()))
        var actions: [AdminLogAction] = []
        _ = log.submit(command, at: .zero, into: &actions)
        for action in actions {
            switch action {
            case .append(let bytes): try store.write(.adminLog(bytes, isAppended: true))
            case .rewrite(let bytes): try store.write(.adminLog(bytes, isAppended: false))
            case .saveSecret(let secret): try store.write(.discoverySecret(secret))
            default: break
            }
        }
    }

    @Test("A full disk is reported, and the queued entries and the secret are saved later")
    func fullDisk() throws {
        for count in [3, 6] {
            do {
                let (store, restored) = try open()
                var log = restored
                disk.room = .inPlaceOnly
                for _ in 0..<2 { try revoke(in: &log, store) }
                #expect(store.problem != nil && store.adminLog.problem != nil)
                disk.room = .enough
                store.writePending(ledger: [])
                #expect(store.problem == nil)
                try revoke(in: &log, store)
            }
            let log = try open().log
            #expect(log.state.revoked.count == count && log.discoverySecret != nil)
        }
    }

    @Test("Damage to the log or to its copy loses no revocation", arguments: FileDamage.allCases)
    func repair(damage: FileDamage) throws {
        do {
            let (store, restored) = try open()
            var log = restored
            for _ in 0..<3 { try revoke(in: &log, store) }
        }
        for name in ["admin-log", "admin-log.copy", "admin-log"] {
            try damage.apply(to: "\(path)/\(name)")
            #expect(try open().log.state.revoked.count == 3)
        }
    }

    @Test("Without a copy, an interrupted append is dropped, and any other damage stops the node")
    func damage() throws {
        let file = URL(fileURLWithPath: path + "/admin-log")
        do {
            let (store, restored) = try open()
            var log = restored
            for _ in 0..<2 { try revoke(in: &log, store) }
        }
        try FileDamage.removal.apply(to: file.path + ".copy")
        try Data(contentsOf: file).dropLast(20).write(to: file)
        do {
            let (store, restored) = try open()
            var log = restored
            #expect(log.state.revoked.count == 1)
            for _ in 0..<2 { try revoke(in: &log, store) }
        }
        #expect(try open().log.state.revoked.count == 3)

        var bytes = try Data(contentsOf: file)
        bytes[150] ^= 1
        try FileDamage.removal.apply(to: file.path + ".copy")
        for damaged in [bytes, Data()] {
            try damaged.write(to: file)
            let error = #expect(throws: StorageError.self) { _ = try self.open() }
            #expect(error?.description.hasPrefix("\(path)/admin-log is damaged") == true)
        }
    }
}
