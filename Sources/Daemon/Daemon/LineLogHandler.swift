import Logging
import ProcessSupport

/// Logs one line per message to standard error, with the level and the text. Timestamps are left to
/// the log collector, such as systemd or a container runtime.
package struct LineLogHandler: LogHandler {
    package var logLevel = Logger.Level.info
    package var metadata: Logger.Metadata = [:]
    private let write: @Sendable (String) -> Void

    /// - Parameter write: receives the lines in place of standard error.
    package init(write: @escaping @Sendable (String) -> Void = { printError($0) }) {
        self.write = write
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        write("\(event.level): \(event.message)")
    }
}
