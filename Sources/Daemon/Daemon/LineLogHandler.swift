import Logging
import ProcessSupport
import Synchronization

/// Logs one line per message to standard error, with the level and the text. Timestamps are left to
/// the log collector, such as systemd or a container runtime.
struct LineLogHandler: LogHandler {
    private final class SharedLevel: Sendable {
        let value: Mutex<Logger.Level> = Mutex(.info)
    }

    private let level: SharedLevel = SharedLevel()

    /// Shared by all copies of a logger, so that it can change while the node runs.
    var logLevel: Logger.Level {
        get { level.value.withLock { $0 } }
        set { level.value.withLock { $0 = newValue } }
    }
    var metadata: Logger.Metadata = [:]

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        printError("\(event.level): \(event.message)")
    }
}
