import Cryptography
import MeshBase

/// Sends and receives signals under one discovery secret, for members that have no path to each other.
///
/// The DHT cannot notify a node, so a listener polls the current hour's slot. A node that has just
/// sent a signal expects a reply, and polls more often for a minute.
struct SignalExchange: Sendable {
    private struct Outgoing: Sendable {
        let payload: [UInt8]
        let sentAt: BootInstant
        let coversAdjacentHours: Bool
    }

    private let secret: SecretBytes
    private let ownTag: UInt64
    private var slots: [Int64: SignalSlot] = [:]
    private var outgoing: Outgoing?
    /// `nil` unless this node listens.
    private var idleInterval: Duration?
    /// The interval as of the last timeout.
    private var pollInterval: Duration = SignalTiming.idlePoll
    /// When the slots in use may change.
    private var nextReview: BootInstant?

    init(node: NodeID, secret: SecretBytes) {
        self.secret = secret
        ownTag = node.bytes.prefix64
    }

    /// Sets the time between polls. With `nil`, this node polls only for replies.
    mutating func listen(every interval: Duration?, at now: BootInstant) {
        guard interval != idleInterval else { return }
        idleInterval = interval
        nextReview = now
    }

    /// Replaces this node's signal.
    ///
    /// - Parameter coversAdjacentHours: also reaches members whose clocks are off by an hour.
    mutating func send(_ payload: [UInt8], coversAdjacentHours: Bool, at now: BootInstant) {
        outgoing = Outgoing(payload: payload, sentAt: now, coversAdjacentHours: coversAdjacentHours)
        nextReview = now
    }

    /// Stops all reads and writes.
    mutating func stop() {
        slots = [:]
        outgoing = nil
        idleInterval = nil
        nextReview = nil
    }

    mutating func dhtIsReady(at now: BootInstant) {
        for epoch in slots.keys { slots[epoch]?.dhtIsReady(at: now) }
    }

    // MARK: - Timers

    var deadline: BootInstant? {
        slots.values.reduce(nextReview) { earlier($0, $1.deadline(pollInterval: pollInterval)) }
    }

    mutating func timeout(on node: inout DHTNode, _ context: inout DHTContext) {
        guard let deadline, deadline <= context.now.boot else { return }
        selectPace(at: context.now.boot)
        let epochs = epochsInUse(at: context.now.wall)
        slots = slots.filter { epochs.contains($0.key) }
        for epoch in epochs {
            if slots[epoch] == nil {
                slots[epoch] = SignalSlot(epoch: epoch, secret: secret, ownTag: ownTag)
            }
            slots[epoch]?.setOutgoing(outgoing?.payload)
            slots[epoch]?.advance(on: &node, pollInterval: pollInterval, &context)
        }
    }

    private mutating func selectPace(at now: BootInstant) {
        if let outgoing {
            for (until, interval) in SignalTiming.replyPolls where now < outgoing.sentAt + until {
                pollInterval = interval
                nextReview = outgoing.sentAt + until
                return
            }
        }
        outgoing = nil
        pollInterval = idleInterval ?? SignalTiming.idlePoll
        nextReview = nil
    }

    private func epochsInUse(at wall: WallTime) -> [Int64] {
        let active = RendezvousSlot.epochs(at: wall)
        guard let outgoing else { return idleInterval == nil ? [] : Array(active.prefix(1)) }
        guard outgoing.coversAdjacentHours, let current = active.first else { return active }
        return [current, current - 1, current + 1]
    }

    // MARK: - Results

    /// Handles the result of a DHT operation.
    ///
    /// - Returns: the payloads of new signals, or `nil` if the operation is not this exchange's.
    mutating func handle(
        _ result: DHTAction, at now: Now, random: inout SeededGenerator
    ) -> [[UInt8]]? {
        guard let operation = result.operation,
            let epoch = slots.first(where: { $0.value.awaits(operation) })?.key
        else { return nil }
        switch result {
        case .earlyResult(_, let item):
            return slots[epoch]?.read(item, at: now)
        case .lookupFinished(_, let lookup):
            slots[epoch]?.finishRead(
                operation, responders: lookup.holders,
                idleInterval: idleInterval ?? SignalTiming.idlePoll, at: now.boot)
        case .stored(_, let written):
            slots[epoch]?.finishWrite(written, at: now.boot, random: &random)
        default:
            break
        }
        return []
    }
}

/// How often a node polls for signals.
package enum SignalTiming {
    /// 2.5 MB a day.
    package static let idlePoll: Duration = .seconds(10)
    package static let meteredPoll: Duration = .seconds(40)
    /// After a node has sent a signal: first for an idle listener's reply, then for a metered one's.
    static let replyPolls: [(until: Duration, interval: Duration)] = [
        (.seconds(15), .seconds(1)), (.seconds(60), .seconds(3)),
    ]
}
