// These methods shadow the standard library's, and sort in the same stable order. The compiler
// copies the standard sort for each element type and each closure, which makes up a sixth of a
// release build. Here, all callers share one copy.

extension Sequence {
    @inlinable package func sorted(by isOrdered: (Element, Element) -> Bool) -> [Element] {
        let elements = Array(self)
        guard elements.count > 1 else { return elements }
        return sortedIndices(elements.count) { isOrdered(elements[$0], elements[$1]) }
            .map { elements[$0] }
    }

    @inlinable package func sorted() -> [Element] where Element: Comparable { sorted(by: <) }
}

extension Array {
    @inlinable package mutating func sort(by isOrdered: (Element, Element) -> Bool) {
        self = sorted(by: isOrdered)
    }

    @inlinable package mutating func sort() where Element: Comparable { self = sorted() }
}

@usableFromInline @inline(never)
package func sortedIndices(_ count: Int, by isOrdered: (Int, Int) -> Bool) -> [Int] {
    var indices = Array(0..<count)
    indices.withUnsafeMutableBufferPointer { $0.sort(by: isOrdered) }
    return indices
}
