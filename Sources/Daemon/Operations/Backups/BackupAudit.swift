import HTTPAPI
import Logging
import Runtime

/// Verifies the checksums of a machine's copies: after a start, when a file changes, and daily for
/// the damage that leaves no trace in a file's metadata.
struct BackupAudit: Sendable {
    private var stamps: [String: BackupStore.Stamp] = [:]
    private var repeatAt: ContinuousClock.Instant = .now

    private static let interval: Duration = .seconds(86_400)

    /// Marks the copies that are damaged, so that they no longer count.
    func repeated(on store: BackupStore, logger: Logger) async -> BackupAudit {
        let stamps = try? await store.perform { store in
            store.backups.reversed().map { (backup: $0, stamp: store.stamp(of: $0)) }
        }
        guard let stamps else { return self }
        let isComplete = repeatAt <= .now
        var next = BackupAudit()
        next.repeatAt = isComplete ? .now + Self.interval : repeatAt
        for (backup, stamp) in stamps where !Task.isCancelled {
            next.stamps[backup.path] = stamp
            guard isComplete || self.stamps[backup.path] != stamp else { continue }
            do throws(APIError) {
                if try await store.perform({ try $0.verify(backup) }) { continue }
                logger.error("the backup \(backup.id) in \(store.path) is damaged")
            } catch {
                logger.error("cannot verify the backup \(backup.id): \(error.message)")
            }
        }
        return next
    }
}
