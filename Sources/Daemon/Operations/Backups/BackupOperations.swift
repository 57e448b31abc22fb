import AdminLog
import ClusterHost
import ClusterModel
import Cryptography
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import Runtime

/// An encrypted backup on a machine.
package struct BackupModel: Codable, Hashable, Sendable {
    /// The same on every machine that has a copy.
    package var id: String
    package var path: String
    package var createdUnixSeconds: UInt64
    /// `true` if the machine is not a server, and has selected its newest intact copy.
    package var isNewestCopy: Bool?

    init(_ backup: BackupStore.Backup) {
        id = "\(backup.id)"
        path = backup.path
        createdUnixSeconds = backup.id.createdUnixSeconds
    }
}

/// On a server, writes an encrypted backup. On any other machine, returns its newest intact copy.
package struct SaveBackup: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/backups"

    /// A server returns an existing backup that is at most this old; absent for a new one.
    let maxAgeSeconds: UInt64?
    /// Selects one of the machine's backups instead, also on a server.
    let id: String?

    package init(maxAgeSeconds: UInt64? = nil, id: String? = nil) {
        self.maxAgeSeconds = maxAgeSeconds
        self.id = id
    }

    package func perform(on node: RunningNode) async throws(APIError) -> BackupModel {
        let store = await node.runtime.backups
        if let id {
            guard let backup = try await Self.lastIntact(in: store, where: { "\($0.id)" == id })
            else {
                throw APIError(
                    .notFound, "this machine has no backup with that ID",
                    fix: "select one from `edgevpn-swift cluster backup list`")
            }
            return BackupModel(backup)
        }
        let (series, isServer) = await node.runtime.read {
            ($0.backups.series, $0.cluster.coordinator.view.role == .server)
        }
        guard let series, isServer else {
            guard let newest = try await Self.lastIntact(in: store, where: { _ in true }) else {
                throw APIError(
                    .notFound, "this machine is not a server, and keeps no backups",
                    fix: "run the command on a server, or add --on with its name")
            }
            var model = BackupModel(newest)
            model.isNewestCopy = true
            return model
        }
        if let newest = store.backups.last, let maxAgeSeconds,
            newest.id.isCurrent(in: series, within: maxAgeSeconds, at: SystemClock.wallSeconds),
            (try? await store.perform({ try $0.verify(newest) })) == true
        {
            return BackupModel(newest)
        }
        return try await node.backupRun.value { await node.writeBackup(series: series, to: store) }
            .get()
    }

    /// Returns `nil` if no backup matches, and throws if all that match are damaged.
    private static func lastIntact(
        in store: BackupStore, where matches: (BackupStore.Backup) -> Bool
    ) async throws(APIError) -> BackupStore.Backup? {
        let candidates = store.all.filter(matches)
        for backup in candidates.reversed() where !backup.isDamaged {
            if try await store.perform({ try $0.verify(backup) }) { return backup }
        }
        guard !candidates.isEmpty else { return nil }
        throw APIError(
            .unavailable, "this machine's copy is damaged",
            fix: "check its disk; use another backup, or run the command on a server")
    }
}

/// Returns a part of an encrypted backup.
package struct ReadBackup: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/backups/read"

    let id: String
    let offset: Int

    /// Arrives within a call's time limit at 32 kbit/s.
    static let partSize: Int = 128 << 10

    package init(id: String, offset: Int) { (self.id, self.offset) = (id, offset) }

    package struct Answer: Codable, Hashable, Sendable {
        /// The size of the whole file.
        package var sizeBytes: Int
        /// Up to 128 KiB from the offset, in standard base64.
        package var dataBase64: String
    }

    package func perform(on node: RunningNode) async throws(APIError) -> Answer {
        let (bytes, size) = try await node.readBackup(id, at: offset, count: Self.partSize)
        return Answer(sizeBytes: size, dataBase64: bytes.base64)
    }
}

extension RunningNode {
    /// A server keeps the previous backup too, because a machine may still be fetching it.
    var backupLimit: Int { max(2, runtime.options.keptBackups) }

    /// Returns up to `count` bytes of a stored backup, and its size.
    func readBackup(_ id: String, at offset: Int, count: Int) async throws(APIError) -> (
        bytes: [UInt8], size: Int
    ) {
        let store = await runtime.backups
        guard let backup = store.backups.first(where: { "\($0.id)" == id }), offset >= 0 else {
            throw APIError(
                .notFound, "this machine does not have that backup", fix: "request a new one")
        }
        return try await store.perform { try $0.read(backup.path, at: offset, count: count) }
    }

    fileprivate func writeBackup(series: String, to store: BackupStore) async -> Result<
        BackupModel, APIError
    > {
        let (key, created) = (SecretBytes(SystemRandom.bytes32()), SystemClock.wallSeconds)
        let (draft, limit) = (store.part(nil), backupLimit)
        store.discard(draft)
        defer { store.discard(draft) }
        do throws(APIError) {
            let now = SystemClock.boot()
            guard
                let start = await runtime.read({
                    $0.backups.start(fileKey: key, created: created, at: now)
                })
            else {
                throw APIError(
                    .unavailable, "the cluster is not ready", fix: "run `edgevpn-swift doctor`")
            }
            try await store.perform { _ = try $0.append(start, to: draft) }
            try await withDatastore(fix: "run the command on a working server with free disk space")
            {
                datastore throws(HostFailure) in try datastore.appendBackupSection(fileKey: key)
            }
            let stored = try await store.perform {
                let id = try $0.identify(draft, createdUnixSeconds: created, series: series)
                try $0.commit(draft, as: id, keeping: limit)
                return $0.backups.first { $0.id == id }
            }
            guard let stored else {
                throw APIError(.unavailable, "the backup was removed", fix: "try again")
            }
            return .success(BackupModel(stored))
        } catch {
            return .failure(error)
        }
    }
}

/// Why a backup was not read or stored.
struct BackupFailure: Error, Sendable {
    /// What a machine that keeps backups publishes about it.
    let state: BackupReport.State
    let error: APIError
}

extension BackupFailure {
    init(ofCall error: APIError) {
        self.init(state: error.kind == .refused ? .denied : .failing, error: error)
    }
}

extension BackupStore {
    /// Runs `body` on a thread of its own.
    func attempt<Value: Sendable>(_ body: @escaping @Sendable (BackupStore) throws -> Value)
        async throws(BackupFailure) -> Value
    {
        let result = try? await runBlocking { () throws(HostFailure) -> Result<Value, any Error> in
            Result { try body(self) }
        }
        switch result ?? .failure(CancellationError()) {
        case .success(let value): return value
        case .failure(let cause):
            throw BackupFailure(
                state: Self.isOutOfSpace(cause) ? .diskFull : .failing,
                error: APIError(
                    .unavailable, "\(cause)", fix: "check the disk that holds \(path)"))
        }
    }

    /// The same for an operation of the API.
    func perform<Value: Sendable>(_ body: @escaping @Sendable (BackupStore) throws -> Value)
        async throws(APIError) -> Value
    {
        do throws(BackupFailure) { return try await attempt(body) } catch { throw error.error }
    }
}
