import JSONCoding
import FoundationEssentials
import Logging
import MeshBase

/// One message of the log.
package struct LogRecord: Codable, Hashable, Sendable {
    /// RFC 3339 in UTC, with milliseconds.
    package let time: String
    package let level: Logger.Level
    /// One line without control characters.
    package let message: String

    /// In characters. The longest messages of the node have a few hundred.
    package static let messageLimit: Int = 2_048

    package init(_ level: Logger.Level, _ message: String, at time: WallTime) {
        let shown = message.printable.unicodeScalars
        self.level = level
        self.message =
            String(shown.prefix(Self.messageLimit)) + (shown.count > Self.messageLimit ? "..." : "")
        let seconds = Date(timeIntervalSince1970: Double(time.seconds)).formatted(.iso8601)
        self.time =
            "\(seconds.dropLast()).\(String(1_000 + time.nanoseconds / 1_000_000).suffix(3))Z"
    }

    /// The text format leaves the time to the log collector, such as systemd or a container runtime.
    package func line(in format: LogFormat) -> String {
        format == .json ? jsonLine(self) : "\(level): \(message)"
    }
}

extension Logger.Level {
    /// The prefix from which the journal takes a line's priority (sd-daemon(3)).
    package var journalPrefix: String {
        switch self {
        case .trace, .debug: "<7>"
        case .info: "<6>"
        case .notice: "<5>"
        case .warning: "<4>"
        case .error: "<3>"
        case .critical: "<2>"
        }
    }
}

/// The most recent messages. Warnings and errors have their own space, so that a flood of other
/// messages cannot displace them.
package struct RecentLog: Sendable {
    package static let routineLimit: Int = 1_000
    package static let problemLimit: Int = 250

    private typealias Queue = BoundedDeque<(sequence: UInt64, record: LogRecord)>

    private var routine: Queue = Queue(capacity: RecentLog.routineLimit)
    private var problems: Queue = Queue(capacity: RecentLog.problemLimit)
    /// The sequence number of the newest message. The first has 1.
    package private(set) var last: UInt64 = 0

    package init() {}

    package mutating func append(_ record: LogRecord) {
        last += 1
        if record.level >= .warning {
            problems.append((last, record))
        } else {
            routine.append((last, record))
        }
    }

    /// Returns the messages after a sequence number, oldest first.
    package func records(after sequence: UInt64 = 0) -> [LogRecord] {
        (routine.elements + problems.elements).filter { $0.sequence > sequence }
            .sorted { $0.sequence < $1.sequence }.map(\.record)
    }
}
