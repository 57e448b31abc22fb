import Logging
import Synchronization

/// Passes each message and its level to a function.
package struct LineLogHandler: LogHandler {
    private final class SharedLevel: Sendable {
        let value: Mutex<Logger.Level> = Mutex(.info)
    }

    private let level: SharedLevel = SharedLevel()

    /// Shared by all copies of a logger, so that it can change while the node runs.
    package var logLevel: Logger.Level {
        get { level.value.withLock { $0 } }
        set { level.value.withLock { $0 = newValue } }
    }
    package var metadata: Logger.Metadata = [:]
    private let write: @Sendable (Logger.Level, String) -> Void

    package init(write: @escaping @Sendable (Logger.Level, String) -> Void) {
        self.write = write
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        write(event.level, "\(event.message)")
    }
}
