import Synchronization

/// A counter that one thread increments and any thread can read.
struct Counter: ~Copyable {
    private let value = Atomic<UInt64>(0)

    /// Only the owning thread may call this, because it avoids an atomic read-modify-write.
    @inline(__always)
    func add(_ amount: UInt64) {
        value.store(value.load(ordering: .relaxed) &+ amount, ordering: .relaxed)
    }

    @inline(__always)
    func reset() {
        value.store(0, ordering: .relaxed)
    }

    var current: UInt64 { value.load(ordering: .relaxed) }
}

/// One worker's counters for one peer.
struct PeerCounters: ~Copyable {
    let receivedPackets = Counter()
    let receivedBytes = Counter()
    let sentPackets = Counter()
    let sentBytes = Counter()

    func reset() {
        receivedPackets.reset()
        receivedBytes.reset()
        sentPackets.reset()
        sentBytes.reset()
    }

    var traffic: PeerTraffic {
        var traffic = PeerTraffic()
        traffic.receivedPackets = receivedPackets.current
        traffic.receivedBytes = receivedBytes.current
        traffic.sentPackets = sentPackets.current
        traffic.sentBytes = sentBytes.current
        return traffic
    }
}
