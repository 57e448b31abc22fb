import LinuxIO
import Logging
import MeshBase

/// Logs that a limit was reached, at most once a minute for each limit. Used by one thread.
final class LimitLog {
    private struct Entry {
        var rate = RateLimit()
        var unreported = 0
    }

    private let logger: Logger
    private var entries: [String: Entry] = [:]

    private static let interval = Duration.seconds(60)

    init(_ logger: Logger) {
        self.logger = logger
    }

    /// - Parameter message: identifies the limit, so it must contain nothing that a client chooses.
    func report(_ message: String, times: Int = 1) {
        let now = SystemClock.boot()
        var entry = entries[message] ?? Entry()
        entry.unreported += times
        if entry.rate.allows(at: now, interval: Self.interval, burst: 1) {
            let count = entry.unreported > 1 ? " (\(entry.unreported) times)" : ""
            logger.warning("\(message)\(count)")
            entry.rate.charge(at: now, interval: Self.interval)
            entry.unreported = 0
        }
        entries[message] = entry
    }
}
