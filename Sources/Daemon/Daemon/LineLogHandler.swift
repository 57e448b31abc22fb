import Logging
import ProcessSupport
import Synchronization

/// Passes messages to ``ProcessLog``, or as lines of text to an application.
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
    private let write: (@Sendable (String) -> Void)?

    /// - Parameter write: receives the lines in place of standard error.
    package init(write: (@Sendable (String) -> Void)? = nil) {
        self.write = write
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        guard let write else { return ProcessLog.log(event.level, "\(event.message)") }
        write("\(event.level): \(event.message)".printable)
    }
}
