import Logging

extension Logger {
    /// Logs a remote change at any log level, so that its author cannot hide it.
    package func audit(_ message: String, level: Logger.Level = .notice) {
        handler.log(
            event: LogEvent(
                level: level, message: "\(message)", metadata: nil, source: nil, file: #fileID,
                function: #function, line: #line))
    }
}
