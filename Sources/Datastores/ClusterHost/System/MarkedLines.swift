/// Manages a marked block of lines at the end of an operator's file, and leaves the rest unchanged.
enum MarkedLines {
    static let mark = "# edgevpn-swift:"
    private static let begin = "\(mark) begin (changes here are lost)"
    private static let end = "\(mark) end"

    /// - Returns: the text with the marked block replaced by `own`.
    static func text(_ known: String, with own: [String]) -> String {
        var lines: [Substring] = []
        var isOurs = false
        for line in known.split(separator: "\n", omittingEmptySubsequences: false) {
            if line == begin { isOurs = true }
            if !isOurs { lines.append(line) }
            if line == end { isOurs = false }
        }
        while lines.last == "" { lines.removeLast() }
        let kept = lines.map { $0 + "\n" }.joined()
        return own.isEmpty ? kept : kept + ([begin] + own + [end]).map { $0 + "\n" }.joined()
    }

    /// Removes the marked block from a file, and deletes the file if nothing else is in it.
    ///
    /// - Returns: whether the file had a marked block.
    static func remove(from path: String) throws(HostFailure) -> Bool {
        guard fileExists(path) else { return false }
        let known = try readText(path)
        guard known.contains(begin) else { return false }
        let kept = text(known, with: [])
        if kept.isEmpty { removeFile(path) } else { try writeFile(path, Array(kept.utf8)) }
        return true
    }

    /// Replaces the marked lines of a file that only its owner reads. Writes nothing if nothing changes.
    ///
    /// - Parameter isKept: selects the marked lines that belong to another writer of the same file.
    static func write(
        _ own: [String], into path: String, keeping isKept: (Substring) -> Bool = { _ in false }
    ) throws(HostFailure) {
        let known = fileExists(path) ? try readText(path) : ""
        guard !known.isEmpty || !own.isEmpty else { return }
        let marked = known.split(separator: "\n", omittingEmptySubsequences: false)
            .drop { $0 != begin }.dropFirst().prefix { $0 != end }
        let lines = marked.filter(isKept).map(String.init) + own
        try updateFile(path, Array(text(known, with: lines).utf8))
    }
}
