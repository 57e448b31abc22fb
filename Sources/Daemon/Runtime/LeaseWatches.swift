import MeshBase

/// The callers that wait for a session to get its lease.
struct LeaseWatches {
    private struct Watch {
        let name: String
        let session: UInt64
        let deadline: BootInstant
        let done: (_ isGranted: Bool) -> Void
    }

    /// Half of the API's connections, so that waiters cannot displace a holder's renewals.
    private static let watchLimit: Int = 32

    private var watches: [Watch] = []

    var deadline: BootInstant? { watches.map(\.deadline).min() }

    var hasRoom: Bool { watches.count < Self.watchLimit }

    mutating func add(
        _ name: String, session: UInt64, until deadline: BootInstant,
        done: @escaping (Bool) -> Void
    ) {
        watches.append(Watch(name: name, session: session, deadline: deadline, done: done))
    }

    /// Ends the watches that have timed out, or whose session has its lease.
    mutating func endDue(at now: BootInstant, isGranted: (String, UInt64) -> Bool) {
        watches.removeAll { watch in
            let result = isGranted(watch.name, watch.session)
            guard result || watch.deadline <= now else { return false }
            watch.done(result)
            return true
        }
    }

    mutating func endAll() { endDue(at: .distantFuture) { _, _ in false } }
}
