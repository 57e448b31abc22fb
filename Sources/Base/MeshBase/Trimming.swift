extension StringProtocol {
    /// Without whitespace at either end.
    package var trimmed: SubSequence { trimming(while: \.isWhitespace) }

    package func trimming(while isRemoved: (Character) -> Bool) -> SubSequence {
        drop(while: isRemoved).trimmingSuffix(while: isRemoved)
    }

    package func trimmingSuffix(while isRemoved: (Character) -> Bool) -> SubSequence {
        self[..<(lastIndex { !isRemoved($0) }.map(index(after:)) ?? startIndex)]
    }
}
