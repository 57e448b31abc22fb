/// Finds the reason for an exit in the output of a datastore. K3s, etcd and Kubernetes are Go
/// programs, whose last line is often part of a stack trace or of the shutdown.
package enum DatastoreLog {
    /// Other threads log only a few more entries after a fatal error. An older error belongs to an
    /// earlier run.
    private static let entriesAfterCause = 50

    /// The start of the line that supervise.c appends if a signal has terminated the datastore.
    private static let signalMark: String = "evpn-supervise: killed by signal "

    /// Returns the signal that killed the process, the first line of a Go panic, the fatal log entry,
    /// or else the last line that is not part of a stack dump. A routine entry is not given as a cause.
    ///
    /// - Returns: at most 300 characters, without the credentials of any URL; `nil` for an empty log.
    package static func exitCause(in log: String) -> String? {
        exitCause(among: log.split(whereSeparator: \.isNewline))
    }

    /// Finds the exit cause in the journal of a unit, which systemd may have restarted since.
    ///
    /// - Parameter lines: the messages, oldest first.
    package static func exitCause(inJournal lines: [Substring], unit: String) -> String? {
        let isSystemds = { (line: Substring) in line.hasPrefix(unit + ": ") }
        let isStart = { (line: Substring) in
            line.hasPrefix("Starting ") || line.hasPrefix(unit + ": Scheduled restart job")
        }
        let endings = ["process exited", "Skipped due to", "Deactivated", "Succeeded"]
        let end = lines.lastIndex { line in
            isSystemds(line) && endings.contains { line.contains($0) }
        }
        guard let end else { return exitCause(among: lines) }
        let first = lines[..<end].lastIndex(where: isStart).map { $0 + 1 } ?? 0
        // The journal may record the last output after systemd's own message.
        let run = lines[first..<(lines[end...].firstIndex(where: isStart) ?? lines.count)]
        let output = run.filter { line in
            !isSystemds(line)
                && !["Started ", "Stopped ", "Failed to start "].contains { line.hasPrefix($0) }
        }
        return message(of: fatalLine(among: output) ?? lines[end]).redacted
    }

    /// Returns the lines that prove that this member has lost log entries which it acknowledged.
    ///
    /// A leader never tells a follower to commit past the last entry that the follower acknowledged,
    /// so raft panics when that entry is missing (`commitTo` in raft/log.go).
    package static func rollbackLines(in output: String) -> Set<String> {
        let lines = output.split(separator: "\n").filter {
            $0.contains("tocommit(") && $0.contains(") is out of range [lastIndex(")
        }
        return Set(lines.map(String.init))
    }

    private static func exitCause(among lines: [Substring]) -> String? {
        guard let last = lines.last else { return nil }
        let signal = last.hasPrefix(signalMark) ? Int(last.dropFirst(signalMark.count)) : nil
        // Go can report any other signal itself, and raises SIGABRT after some panics.
        if signal == 9 { return "killed by SIGKILL, from a user or the kernel's OOM killer" }
        if let fatal = fatalLine(among: lines) { return message(of: fatal).redacted }
        let entry = lines.lastIndex(where: isEntry)
        guard lines[(entry ?? 0)...].contains(where: isStackLine) else {
            if let signal { return "killed by signal \(signal)" }
            let prefix = isRoutine(last) ? "it logged no cause; its last entry is: " : ""
            return String((prefix + message(of: last).redacted).prefix(300))
        }
        return entry.map { message(of: lines[$0]).redacted }
            ?? "it crashed; its log has the cause before the stack dump"
    }

    /// Returns the latest entry that explains why a datastore is not ready: an error, or what it waits for.
    package static func latestProblem(in log: String) -> String? {
        let marks = [
            "level=error", "level=fatal", "\"level\":\"error\"", "msg=\"Waiting ", "msg=\"Failed ",
        ]
        let entries = log.split(whereSeparator: \.isNewline).filter(isEntry).suffix(
            entriesAfterCause)
        let problem = entries.last { line in
            klogSeverity(line) == "E" || marks.contains { line.contains($0) }
        }
        return problem.map(message)?.redacted
    }

    /// Whether the line starts a goroutine's stack, or gives the source position of a frame.
    private static func isStackLine(_ line: Substring) -> Bool {
        line.hasPrefix("goroutine ") || line.hasPrefix("created by ")
            || !isEntry(line)
                && (line.contains(" +0x") || line.first == "\t" && line.contains(".go:"))
    }

    private static func fatalLine(among lines: [Substring]) -> Substring? {
        var entries = 0
        var shutdown: Substring?
        for line in lines.reversed() where line.first != "\t" {
            if isFatal(line) { return line }
            // K3s logs this and then shuts down in order (pkg/signals/signals.go).
            if shutdown == nil, line.contains("Shutdown request received: ") { shutdown = line }
            if isEntry(line) { entries += 1 }
            if entries > entriesAfterCause { break }
        }
        return shutdown
    }

    private static func isFatal(_ line: Substring) -> Bool {
        ["panic: ", "fatal error: ", "Error: ", "error: "].contains { line.hasPrefix($0) }
            || ["SIGABRT: ", "SIGBUS: ", "SIGILL: ", "SIGQUIT: ", "SIGSEGV: "].contains {
                line.hasPrefix($0)
            }
            || ["level=fatal", "\"level\":\"fatal\""].contains { line.contains($0) }
            || klogSeverity(line) == "F"
    }

    private static func isRoutine(_ line: Substring) -> Bool {
        ["debug", "info", "warn"].contains {
            line.contains("level=\($0)") || line.contains("\"level\":\"\($0)")
        } || klogSeverity(line) == "I" || klogSeverity(line) == "W"
    }

    /// Whether the line is a log entry rather than part of a stack trace.
    private static func isEntry(_ line: Substring) -> Bool {
        ["time=", "level=", "{\""].contains { line.hasPrefix($0) } || klogSeverity(line) != nil
            || line.prefix(4).allSatisfy(\.isNumber)
                && ["-", "/"].contains(line.dropFirst(4).first)
    }

    /// Reduces one of etcd's JSON lines to its message and error. Other lines stay as they are.
    private static func message(of line: Substring) -> Substring {
        guard line.first == "{", let message = field("msg", in: line) else { return line }
        return field("error", in: line).map { "\(message): \($0)" } ?? message
    }

    private static func field(_ name: String, in line: Substring) -> Substring? {
        guard let key = line.firstRange(of: "\"\(name)\":\"") else { return nil }
        var isEscaped = false
        let value = line.unicodeScalars[key.upperBound...].prefix { scalar in
            defer { isEscaped = !isEscaped && scalar == "\\" }
            return isEscaped || scalar != "\""
        }
        return Substring(value)
    }

    /// The `F` of `F0131 12:00:00.000000 ...`.
    private static func klogSeverity(_ line: Substring) -> Character? {
        let header = line.prefix { $0 != " " }
        return header.count == 5 && header.dropFirst().allSatisfy(\.isNumber) ? header.first : nil
    }
}

extension Substring {
    /// The line without credentials, safe to publish. A proxy error includes the proxy's URL.
    fileprivate var redacted: String {
        var words = split(separator: " ", omittingEmptySubsequences: false)
        if words.count > 1, words[0].hasPrefix("time=") { words.removeFirst() }
        let safe = words.map { word -> String in
            guard let at = word.lastIndex(of: "@"), word[..<at].contains(":") else {
                return String(word)
            }
            let start = word[..<at].firstRange(of: "://")?.upperBound ?? word.startIndex
            return String(word[..<start]) + "***" + String(word[at...])
        }
        return String(safe.joined(separator: " ").prefix(300))
    }
}
