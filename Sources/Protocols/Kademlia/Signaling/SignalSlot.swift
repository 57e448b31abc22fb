import Cryptography
import MeshBase
import NetAddress

/// The DHT value through which members exchange signals during one hour.
///
/// 1. A lookup finds the nodes that store the value: its holders.
/// 2. Each poll asks one holder for a newer value, which costs about 300 bytes if there is none.
/// 3. To write, this node polls all holders for their write tokens, and adds its signal to the
///    others. If a later poll shows that another writer has dropped the signal, it writes again.
struct SignalSlot: Sendable {
    private enum Step: Sendable {
        case idle
        case lookingUp(DHTOperation)
        case polling(DHTOperation, [SocketAddress], isForWrite: Bool)
        /// The finished operation has the write tokens.
        case readyToWrite(DHTOperation)
        case writing(DHTOperation)
    }

    private let slot: RendezvousSlot
    private let keys: RendezvousKeys
    private let ownTag: UInt64
    private var step: Step = .idle
    /// Closest first, IPv4 before IPv6.
    private var holders: [SocketAddress] = []
    /// With fewer holders than this, the slot is looked up again.
    private var holderMinimum: Int = 1
    private var failedLookups: Int = 0
    private var lastLookup: BootInstant = .zero
    private var nextLookup: BootInstant = .zero
    private var polls: Int = 0
    private var lastPoll: BootInstant = .zero

    /// The other members' signals, most recently changed first.
    private var others: [Signal] = []
    /// The sequence number of the newest value, and this node's signal in it.
    private var sequence: Int64?
    private var stored: Signal?
    private var outgoing: [UInt8]?
    private var writesLeft: Int = 0
    private var nextWrite: BootInstant = .zero

    /// DHT nodes come and go, so the closest ones change.
    private static let pollsPerLookup: Int = 90
    private static let longestLookupPause: Duration = .seconds(1_800)
    /// A writer with older holders looks them up again, in case the readers have found others.
    private static let writerLookupAge: Duration = .seconds(15)
    /// Writers store at eight nodes, so the closest four are most likely among them.
    private static let polledHolders: Int = 4
    /// About ten minutes of quick attempts, which covers a modem that starts late.
    private static let quickLookups: Int = 60
    /// Writes of one payload. More would only feed a conflict among too many writers.
    private static let writeLimit: Int = 5
    /// More signals than a value can hold.
    private static let signalLimit: Int = 48
    /// When the slot is first read, an older signal is from a member that has stopped waiting.
    private static let freshSeconds: Int64 = 120

    init(epoch: Int64, secret: SecretBytes, ownTag: UInt64) {
        slot = RendezvousSlot(epoch: epoch, index: RendezvousSlot.signalIndex)
        keys = RendezvousKeys(slot, secret: secret)
        self.ownTag = ownTag
    }

    /// Sets the payload to write; `nil` stops writing.
    mutating func setOutgoing(_ payload: [UInt8]?) {
        guard payload != outgoing else { return }
        outgoing = payload
        writesLeft = Self.writeLimit
    }

    private var needsWrite: Bool {
        outgoing != nil && stored?.payload != outgoing && writesLeft > 0
    }

    // MARK: - Queries

    func deadline(pollInterval: Duration) -> BootInstant? {
        switch step {
        case .lookingUp, .polling, .writing: nil
        case .readyToWrite: .zero
        case .idle where holders.isEmpty: nextLookup
        case .idle:
            min(nextLookup, lastPoll + pollInterval, needsWrite ? nextWrite : .distantFuture)
        }
    }

    /// Starts the query that is due.
    mutating func advance(
        on node: inout DHTNode, pollInterval: Duration, _ context: inout DHTContext
    ) {
        let now = context.now
        guard let due = deadline(pollInterval: pollInterval), due <= now.boot else { return }
        if case .readyToWrite(let operation) = step {
            return write(after: operation, on: &node, &context)
        }
        let isLookup = nextLookup <= now.boot
        let isForWrite = needsWrite && nextWrite <= now.boot
        let targets = isLookup ? nil : isForWrite ? holders : nextHolder()
        lastPoll = now.boot
        guard
            let operation = node.watch(
                keys.signer.publicKey, salt: keys.salt, newerThan: sequence, at: targets, &context)
        else {
            // Too many lookups are running.
            nextLookup = max(nextLookup, now.boot + .seconds(1))
            nextWrite = now.boot + .seconds(1)
            return
        }
        step =
            targets.map { .polling(operation, $0, isForWrite: isForWrite) } ?? .lookingUp(operation)
    }

    /// Takes the closest IPv4 holders in turn, and one IPv6 holder for writers without IPv4.
    private mutating func nextHolder() -> [SocketAddress] {
        let ipv4 = holders.filter(\.ip.isIPv4).prefix(Self.polledHolders)
        let ipv6 = holders.filter { !$0.ip.isIPv4 }.prefix(ipv4.isEmpty ? Self.polledHolders : 1)
        let polled = Array(ipv4 + ipv6)
        polls += 1
        return Array(polled.dropFirst(polls % max(polled.count, 1)).prefix(1))
    }

    private mutating func write(
        after operation: DHTOperation, on node: inout DHTNode, _ context: inout DHTContext
    ) {
        step = .idle
        guard needsWrite, let outgoing else { return }
        writesLeft -= 1
        // Two writers of the same number would each take the other's value for their own.
        let increment = Int64.random(in: 1...1_000, using: &context.random)
        let (next, isExhausted) = max(sequence ?? 0, 0).addingReportingOverflow(increment)
        guard !isExhausted else { return writesLeft = 0 }
        let version = max(
            UInt32(clamping: context.now.wall.seconds), stored.map { $0.version &+ 1 } ?? 0)
        let own = Signal(tag: ownTag, version: version, payload: outgoing)
        let item = MutableItem(
            signing: RendezvousContent.seal(
                plain: Signal.encode([own] + others), slot: slot, keys: keys,
                random: &context.random),
            with: keys.signer, salt: keys.salt,
            sequence: max(next, context.now.wall.seconds * 1_000 + increment))
        guard
            node.put(.mutable(item), after: operation, &context)
        else { return }
        sequence = item.sequence
        stored = own
        step = .writing(operation)
    }

    // MARK: - Results

    /// Whether the slot waits for the result of `operation`.
    func awaits(_ operation: DHTOperation) -> Bool {
        switch step {
        case .idle, .readyToWrite: false
        case .lookingUp(let own), .polling(let own, _, _), .writing(let own): own == operation
        }
    }

    /// Handles a value that a holder returned.
    ///
    /// - Returns: the payloads of the signals that are new.
    mutating func read(_ item: MutableItem, at now: Now) -> [[UInt8]] {
        guard sequence.map({ item.sequence > $0 }) ?? true else { return [] }
        let isFirst = holders.isEmpty && polls == 0
        sequence = item.sequence
        let plain = RendezvousContent.open(
            item.value, plainSize: Signal.listSize, slot: slot, keys: keys)
        let signals = plain.flatMap { try? Signal.decode(list: $0) } ?? []
        if let own = signals.first(where: { $0.tag == ownTag }) {
            stored = own
        } else {
            stored?.payload = []
        }
        let changed = signals.filter { signal in
            signal.tag != ownTag
                && !others.contains { $0.tag == signal.tag && $0.version >= signal.version }
        }
        let unchanged = others.filter { other in !changed.contains { $0.tag == other.tag } }
        others = Array((changed + unchanged).prefix(Self.signalLimit))
        return changed.filter {
            !isFirst || abs(Int64($0.version) - now.wall.seconds) <= Self.freshSeconds
        }.map(\.payload)
    }

    /// Handles the end of a lookup or poll.
    ///
    /// - Parameters:
    ///   - responders: the nodes that would accept a write.
    ///   - idleInterval: the time between polls while this node only listens.
    mutating func finishRead(
        _ operation: DHTOperation, responders: [SocketAddress], idleInterval: Duration,
        at now: BootInstant
    ) {
        var hasTokens = !responders.isEmpty
        if case .polling(_, let targets, let isForWrite) = step {
            holders.removeAll { targets.contains($0) && !responders.contains($0) }
            if responders.isEmpty { lastPoll = .zero }
            if holders.count < holderMinimum { nextLookup = now }
            hasTokens = hasTokens && isForWrite
        } else {
            if !responders.prefix(Self.polledHolders / 2).allSatisfy(holders.contains) {
                stored?.payload = []
            }
            lastLookup = now
            holders = responders
            holderMinimum = (responders.count + 1) / 2
            failedLookups = responders.isEmpty ? failedLookups + 1 : 0
            nextLookup = now + lookupPause(idleInterval)
        }
        step = hasTokens && needsWrite ? .readyToWrite(operation) : .idle
    }

    private func lookupPause(_ idleInterval: Duration) -> Duration {
        if failedLookups == 0 {
            return min(idleInterval * Self.pollsPerLookup, Self.longestLookupPause)
        }
        return failedLookups <= Self.quickLookups ? idleInterval / 2 : idleInterval * 3
    }

    mutating func finishWrite(
        _ result: DHTWriteResult, at now: BootInstant, random: inout SeededGenerator
    ) {
        step = .idle
        if result.conflicts > 0 || result.stored == 0 { stored?.payload = [] }
        if now - lastLookup > Self.writerLookupAge { nextLookup = now }
        nextWrite = now + random.duration(in: .milliseconds(50)...(.milliseconds(500)))
    }

    /// Looks the slot up soon, because the DHT has become usable.
    mutating func dhtIsReady(at now: BootInstant) {
        if holders.isEmpty { nextLookup = now }
    }
}
