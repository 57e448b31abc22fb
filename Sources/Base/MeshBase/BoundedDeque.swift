import DequeModule

/// A queue that never holds more than `capacity` elements.
///
/// Appending to a full queue drops the oldest element and returns it, so the caller can count it.
package struct BoundedDeque<Element> {
    private var storage: Deque<Element> = []
    package let capacity: Int

    package init(capacity: Int) {
        precondition(capacity > 0, "the capacity must be positive")
        self.capacity = capacity
    }

    package var count: Int { storage.count }
    package var isEmpty: Bool { count == 0 }

    /// Appends `element` and returns the evicted element, if any.
    @discardableResult
    package mutating func append(_ element: Element) -> Element? {
        let dropped = count == capacity ? popFirst() : nil
        storage.append(element)
        return dropped
    }

    package mutating func popFirst() -> Element? { storage.popFirst() }

    package mutating func removeAll() { storage.removeAll() }

    /// The elements from oldest to newest.
    package var elements: [Element] { Array(storage) }
}

extension BoundedDeque: Sendable where Element: Sendable {}
