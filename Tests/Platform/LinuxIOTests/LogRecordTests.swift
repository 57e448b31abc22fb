import Foundation
import MeshBase
import ProcessSupport
import Testing

@Suite("Log records")
struct LogRecordTests {
    private let time: WallTime = WallTime(seconds: 1_700_000_000, nanoseconds: 7_000_000)

    @Test("A message stays one printable line in both formats")
    func formats() throws {
        let record = LogRecord(.warning, "a\r\n<0>\"b\"\u{1B}[2J\u{9B}\u{202E}", at: time)
        let message = #"a\r\n<0>"b"\u{1B}[2J\u{009B}\u{202E}"#
        #expect(record.line(in: .text) == "warning: \(message)")
        let fields = try JSONDecoder().decode(
            [String: String].self, from: Data(record.line(in: .json).utf8))
        #expect(
            fields == ["time": "2023-11-14T22:13:20.007Z", "level": "warning", "message": message])
    }

    @Test("A long message is truncated")
    func longMessage() {
        let record = LogRecord(.info, String(repeating: "x", count: 100_000), at: time)
        #expect(record.message.count == LogRecord.messageLimit + 3)
    }

    @Test("A flood of messages keeps the recent log bounded, and does not displace an error")
    func flood() {
        var log = RecentLog()
        log.append(LogRecord(.error, "first", at: time))
        for number in 1...3_000 { log.append(LogRecord(.info, "\(number)", at: time)) }
        #expect(log.records().count == RecentLog.routineLimit + 1)
        #expect(log.records().prefix(2).map(\.message) == ["first", "2001"])
        #expect(log.records(after: log.last - 1).map(\.message) == ["3000"])
    }
}
