import Logging
import ProcessSupport

/// Logs one line per message to standard error, with the level and the text. Timestamps are left to
/// the log collector, such as systemd or a container runtime.
struct LineLogHandler: LogHandler {
    var logLevel = Logger.Level.info
    var metadata: Logger.Metadata = [:]

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        printError("\(event.level): \(event.message)")
    }
}
