extension String {
    /// Wraps the text at spaces. Never breaks long words or commands in backticks, so that commands
    /// can be pasted.
    ///
    /// - Parameters:
    ///   - width: in characters. Only unbreakable text exceeds it.
    ///   - indent: the number of spaces before every line but the first.
    package func folded(to width: Int, indent: Int) -> [String] {
        var lines: [String] = []
        var current = String(prefix { $0 == " " })
        var isFirst = true
        for word in unbreakableWords {
            if !isFirst, current.count + 1 + word.count > width {
                lines.append(current)
                current = String(repeating: " ", count: indent) + word
            } else {
                current += (isFirst ? "" : " ") + word
            }
            isFirst = false
        }
        return lines + [current]
    }

    private var unbreakableWords: [String] {
        var words: [String] = []
        var isInCommand = false
        for word in split(separator: " ") {
            if isInCommand, let last = words.popLast() {
                words.append(last + " " + word)
            } else {
                words.append(String(word))
            }
            if !word.count(where: { $0 == "`" }).isMultiple(of: 2) { isInCommand.toggle() }
        }
        return words
    }
}
