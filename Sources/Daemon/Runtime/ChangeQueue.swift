/// Lets changes that suspend run one at a time, in the order of their arrival.
package struct ChangeQueue {
    private var waiting: [() -> Void] = []
    /// Whether a change is in progress.
    package private(set) var isBusy: Bool = false

    package init() {}

    /// Returns `false` if another change is in progress. Call ``wait(_:)`` then.
    package mutating func tryBegin() -> Bool {
        defer { isBusy = true }
        return !isBusy
    }

    /// - Parameter begin: called when all earlier changes have ended.
    package mutating func wait(_ begin: @escaping () -> Void) { waiting.append(begin) }

    /// Ends the change in progress, and begins the next one.
    package mutating func end() {
        if waiting.isEmpty { isBusy = false } else { waiting.removeFirst()() }
    }
}
