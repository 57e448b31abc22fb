import Glibc
import LinuxIO
import Logging
import MeshBase
import Synchronization

/// The log on standard error. Messages from before the node starts and from a failed start take the
/// same way, so that they have the same format and priorities.
package enum ProcessLog {
    private static let state = Mutex((format: LogFormat.text, recent: RecentLog()))

    package static var format: LogFormat {
        get { state.withLock { $0.format } }
        set {
            state.withLock { $0.format = newValue }
            CrashLog.setFormat(isJSON: newValue == .json, isJournal: isJournal)
        }
    }

    package static var recent: RecentLog { state.withLock { $0.recent } }

    /// Logs one message as one line.
    package static func log(_ level: Logger.Level, _ message: String) {
        let record = LogRecord(level, message, at: SystemClock.wall())
        let format = state.withLock { state in
            state.recent.append(record)
            return state.format
        }
        emit([record.line(in: format)], level, format)
    }

    /// Prints text that needs no level in front, such as a command's failure. It may have several
    /// lines.
    package static func print(_ level: Logger.Level, _ text: String) {
        guard format == .json else { return emit(text.printableLines, level, .text) }
        let records = text.printableLines.filter { !$0.isEmpty }.map { line in
            LogRecord(level, String(line.trimmingPrefix("\(level): ")), at: SystemClock.wall())
        }
        emit(records.map { $0.line(in: .json) }, level, .json)
    }

    private static func emit(_ lines: [String], _ level: Logger.Level, _ format: LogFormat) {
        let prefix = isJournal ? level.journalPrefix : ""
        let text = lines.map { prefix + $0 }.joined(separator: "\n")
        let shown = format == .text ? wrappedForTerminal(text, on: STDERR_FILENO) : text
        writeLine(shown, to: STDERR_FILENO)
    }

    /// Children inherit `JOURNAL_STREAM` even if their output is redirected, so the variable must
    /// match the descriptor (systemd.exec(5)).
    private static var isJournal: Bool {
        var file = stat()
        guard let stream = ProcessInput.current.environment["JOURNAL_STREAM"],
            fstat(STDERR_FILENO, &file) == 0
        else { return false }
        return stream == "\(file.st_dev):\(file.st_ino)"
    }
}
