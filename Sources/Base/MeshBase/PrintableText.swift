extension Unicode.Scalar {
    /// Whether the character cannot move the cursor, start a line or reverse the text direction.
    package var isPrintable: Bool {
        switch properties.generalCategory {
        case .control, .lineSeparator, .paragraphSeparator: false
        default: !properties.isBidiControl
        }
    }
}

extension String {
    /// The text on one line, safe for a terminal or a log. Other characters appear as in Swift's
    /// literals. Applying it twice changes nothing.
    package var printable: String {
        if utf8.allSatisfy({ (0x20..<0x7F).contains($0) }) { return self }
        var shown = ""
        for scalar in unicodeScalars {
            if scalar.isPrintable {
                shown.unicodeScalars.append(scalar)
            } else {
                shown += scalar.escaped(asASCII: true)
            }
        }
        return shown
    }

    /// The lines between line feeds, including empty ones, each ``printable``.
    package var printableLines: [String] {
        utf8.split(separator: 10, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self).printable }
    }
}
