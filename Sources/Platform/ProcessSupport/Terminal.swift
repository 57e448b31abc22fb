import Glibc
import MeshBase

/// Writes one message to standard error, with control characters other than line feeds escaped.
package func printError(_ message: String) {
    ProcessLog.print(.notice, message)
}

/// Writes all bytes, even to a slow pipe.
///
/// - Returns: whether that succeeded. For a command's output, a closed pipe is not an error.
@discardableResult
package func write(bytes: [UInt8], to descriptor: Int32) -> Bool {
    var rest = bytes[...]
    while !rest.isEmpty {
        let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
        if count < 0, errno == EINTR { continue }
        guard count > 0 else { return false }
        rest = rest.dropFirst(count)
    }
    return true
}

/// Writes `text` and a line feed, unbuffered.
package func writeLine(_ text: String, to descriptor: Int32 = STDOUT_FILENO) {
    write(bytes: Array("\(text)\n".utf8), to: descriptor)
}

/// Discards what was typed before a question, so that it cannot count as the response.
package func discardTypeAhead() { tcflush(STDIN_FILENO, TCIFLUSH) }

/// Wraps text to 80 columns on a terminal. Other output is unchanged, with one sentence per line.
package func wrappedForTerminal(_ text: String, on descriptor: Int32) -> String {
    guard isatty(descriptor) == 1 else { return text }
    return text.split(separator: "\n", omittingEmptySubsequences: false).map { line in
        guard line.count > wrapWidth else { return String(line) }
        let column = secondColumn(of: line)
        let rows = String(line.dropFirst(column)).folded(to: wrapWidth - column, indent: 0)
        let indent = String(repeating: " ", count: column)
        return line.prefix(column) + rows.joined(separator: "\n\(indent)")
    }.joined(separator: "\n")
}

package let wrapWidth = 80

/// Returns the column of the text after a label and at least two spaces.
private func secondColumn(of line: Substring) -> Int {
    let indent = line.prefix { $0 == " " }.count
    guard indent == 0 else { return indent }
    guard let gap = line.firstRange(of: "  ") else { return line.hasPrefix("- ") ? 2 : 0 }
    let text = line[gap.lowerBound...].drop { $0 == " " }
    return line.distance(from: line.startIndex, to: text.startIndex)
}

/// Lays `rows` out in columns under `header`; the last column keeps its own width. Control
/// characters are shown as in Swift's literals.
package func table(_ header: [String], _ rows: [[String]]) -> String {
    let lines = ([header] + rows).map { $0.map(\.printable) }
    let widths = header.indices.map { column in lines.map { $0[column].count }.max() ?? 0 }
    return lines.map { line in
        let cells = line.indices.map { column -> String in
            let cell = line[column]
            if column == line.count - 1 { return cell }
            return cell + String(repeating: " ", count: widths[column] - cell.count)
        }
        return cells.joined(separator: "  ")
    }.joined(separator: "\n")
}

/// Formats a byte count, such as `1.5 MiB`.
package func byteCount(_ bytes: UInt64) -> String {
    var value = Double(bytes)
    for unit in ["B", "KiB", "MiB", "GiB"] {
        if value < 1_024 { return unit == "B" ? "\(bytes) B" : "\(rounded(value, 1)) \(unit)" }
        value /= 1_024
    }
    return "\(rounded(value, 1)) TiB"
}

/// Formats `value` with at most `digits` decimal places.
package func rounded(_ value: Double, _ digits: Int) -> String {
    var scale = 1.0
    for _ in 0..<digits { scale *= 10 }
    let number = (value * scale).rounded() / scale
    return digits == 0 ? "\(Int(number))" : "\(number)"
}

/// Returns the short form of a node ID.
package func shortID(_ id: String) -> String { String(id.prefix(8)) }

/// A number with its noun: `1 node`, `3 nodes`.
package func counted(_ number: Int, _ one: String, _ many: String? = nil) -> String {
    "\(number) \(number == 1 ? one : many ?? one + "s")"
}
