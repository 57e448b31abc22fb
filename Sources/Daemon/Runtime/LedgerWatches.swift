import MeshBase

/// The ledger's revision, and the callers that wait for it to change.
package struct LedgerWatches {
    private struct Watch {
        let revision: UInt64
        let deadline: BootInstant
        let done: (UInt64) -> Void
    }

    /// Equal to the API's connection limit.
    private static let watchLimit = 64

    private var watches: [Watch] = []
    /// Increases with every ledger change.
    package private(set) var revision: UInt64

    package init(revision: UInt64) {
        self.revision = revision
    }

    /// When to call ``endDue(at:)``.
    package var deadline: BootInstant? { watches.map(\.deadline).min() }

    package mutating func noteChange() { revision &+= 1 }

    /// Whether a caller that has seen `known` has to wait, and there is room for it.
    package func admits(after known: UInt64?) -> Bool {
        known == revision && watches.count < Self.watchLimit
    }

    /// - Parameter done: gets the revision at the end of the watch.
    package mutating func add(until deadline: BootInstant, done: @escaping (UInt64) -> Void) {
        watches.append(Watch(revision: revision, deadline: deadline, done: done))
    }

    /// Ends the watches that have a change to report, or have timed out.
    package mutating func endDue(at now: BootInstant) {
        end { [revision] in $0.revision != revision || $0.deadline <= now }
    }

    package mutating func endAll() { end { _ in true } }

    private mutating func end(where isOver: (Watch) -> Bool) {
        let ended = watches.filter(isOver)
        watches.removeAll(where: isOver)
        for watch in ended { watch.done(revision) }
    }
}
