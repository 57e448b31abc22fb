import MeshBase
import MeshNode

/// The callers that wait for a peer's reply to a ping or a call. Each gets exactly one result.
package struct PendingReplies {
    package typealias CallResult = Result<[UInt8], CallFailure>

    private var pings: [UInt32: (deadline: BootInstant, done: (Duration?) -> Void)] = [:]
    private var nextPing: UInt32 = 1
    /// These have no deadline here, because the node finishes every call.
    private var calls: [UInt64: (CallResult) -> Void] = [:]

    package init() {}

    /// When to call ``expire(at:)``.
    package var deadline: BootInstant? { pings.values.map(\.deadline).min() }

    /// Returns the identifier for the ping.
    ///
    /// - Parameter done: gets the round-trip time, or `nil` on timeout.
    package mutating func addPing(until deadline: BootInstant, done: @escaping (Duration?) -> Void)
        -> UInt32
    {
        defer { nextPing &+= 1 }
        pings[nextPing] = (deadline, done)
        return nextPing
    }

    package mutating func finishPing(_ id: UInt32, roundTrip: Duration?) {
        pings.removeValue(forKey: id)?.done(roundTrip)
    }

    package mutating func addCall(_ id: UInt64, done: @escaping (CallResult) -> Void) {
        calls[id] = done
    }

    package mutating func finishCall(_ id: UInt64, with result: CallResult) {
        calls.removeValue(forKey: id)?(result)
    }

    package mutating func expire(at now: BootInstant) {
        for (id, ping) in pings where ping.deadline <= now { finishPing(id, roundTrip: nil) }
    }

    /// Fails everything that is pending, because the node stops.
    package mutating func failAll() {
        for id in pings.keys { finishPing(id, roundTrip: nil) }
        for id in calls.keys { finishCall(id, with: .failure(.offline)) }
    }
}
