import Synchronization

/// The machine of each flow on an anycast route. All packet threads share one table.
///
/// A record is one atomic word, so there are no locks: 28 bits of the flow's hash, the machine's
/// tag (12), the state (2) and the second of its last use (22).
package struct PinnedFlowTable: BitwiseCopyable {
    enum State: UInt64, BitwiseCopyable {
        /// A UDP flow, or a TCP connection that is opening.
        case transient
        case established
        case closing
        /// A UDP flow that has had no reply since its record's time.
        case unanswered
    }

    struct Record: BitwiseCopyable {
        let tag: UInt16
        let state: State
        /// In seconds.
        let age: UInt64
    }

    /// The records take 512 KiB.
    package static let capacity = 65_536
    static var tagCount: Int { 4_096 }

    /// One cache line.
    private static var bucketSize: Int { 8 }
    private static var timeMask: UInt64 { 0x3F_FFFF }
    /// The defaults of Linux's connection tracking, which the other machine uses: five days for
    /// TCP, and at most three minutes for UDP.
    private static var connectionSeconds: UInt64 { 432_000 }
    private static var transientSeconds: UInt64 { 180 }

    let records: UnsafeMutablePointer<Atomic<UInt64>>
    let hasher: FlowHash

    /// - Parameter now: Boot clock nanoseconds.
    @inline(__always)
    func find(_ flow: UInt64, isTCP: Bool, at now: UInt64) -> Record? {
        let bucket = bucket(of: flow)
        for position in 0..<Self.bucketSize {
            let word = bucket[position].load(ordering: .relaxed)
            guard matches(word, flow) else { continue }
            let record = decode(word, at: now)
            // A half-closed connection can be idle for long, too.
            let lifetime = isTCP ? Self.connectionSeconds : Self.transientSeconds
            return record.age <= lifetime ? record : nil
        }
        return nil
    }

    /// Writes a flow's record. At most one write per second keeps the cache line shared between the
    /// threads.
    @inline(__always)
    func update(_ flow: UInt64, from old: Record?, tag: UInt16, _ state: State, at now: UInt64) {
        if let old, old.age == 0, old.tag == tag, old.state == state { return }
        store(flow, tag: tag, state, at: now)
    }

    func removeFlows(ofTag tag: UInt16) {
        for index in 0..<Self.capacity {
            let word = records[index].load(ordering: .relaxed)
            guard decode(word, at: 0).tag == tag else { continue }
            _ = records[index].compareExchange(expected: word, desired: 0, ordering: .relaxed)
        }
    }

    /// A full bucket evicts the record that is closest to its end. New flows therefore displace
    /// each other, and an established connection only if the bucket has nothing else.
    @inline(never)
    private func store(_ flow: UInt64, tag: UInt16, _ state: State, at now: UInt64) {
        let bucket = bucket(of: flow)
        let identity: UInt64 = (flow | 1 << 63) & (UInt64.max << 36)
        let fields: UInt64 = UInt64(tag) << 24 | state.rawValue << 22
        let fresh = identity | fields | (now / 1_000_000_000) & Self.timeMask
        while true {
            var (victim, former, least) = (0, UInt64(0), Int64.max)
            for position in 0..<Self.bucketSize {
                let word = bucket[position].load(ordering: .relaxed)
                if matches(word, flow) {
                    (victim, former) = (position, word)
                    break
                }
                let remaining = remainingSeconds(of: word, at: now)
                if remaining < least { (victim, former, least) = (position, word, remaining) }
            }
            // If another thread took the place, choose again rather than evict its new record.
            let (isStored, _) = bucket[victim].compareExchange(
                expected: former, desired: fresh, ordering: .relaxed)
            if isStored { return }
        }
    }

    @inline(__always)
    private func remainingSeconds(of word: UInt64, at now: UInt64) -> Int64 {
        guard word != 0 else { return .min }
        let record = decode(word, at: now)
        let lifetime = record.state == .established ? Self.connectionSeconds : Self.transientSeconds
        return Int64(truncatingIfNeeded: lifetime &- record.age)
    }

    @inline(__always)
    private func bucket(of flow: UInt64) -> UnsafeMutablePointer<Atomic<UInt64>> {
        records + (Int(truncatingIfNeeded: flow) & (Self.capacity &- Self.bucketSize))
    }

    /// The top bit distinguishes a record from an empty place.
    @inline(__always)
    private func matches(_ word: UInt64, _ flow: UInt64) -> Bool {
        (word ^ (flow | 1 << 63)) >> 36 == 0
    }

    @inline(__always)
    private func decode(_ word: UInt64, at now: UInt64) -> Record {
        let age = (now / 1_000_000_000 &- word) & Self.timeMask
        // Each thread reads the clock once per round, so a record can be slightly ahead.
        return Record(
            tag: UInt16(truncatingIfNeeded: word >> 24) & 0xFFF,
            state: State(rawValue: (word >> 22) & 3) ?? .transient,
            age: age > Self.timeMask &- Self.transientSeconds ? 0 : age)
    }
}
