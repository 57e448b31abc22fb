import AccessPolicy
import Synchronization

/// The UDP requests whose responses the access policy lets in. All packet threads share one table,
/// because a request and its response can reach different threads.
///
/// A record is one atomic word, so there are no locks: 40 bits of a keyed hash of the flow, and the
/// second of its last use. A full bucket evicts its least recently used record.
package struct UDPFlowTable: BitwiseCopyable, @unchecked Sendable {
    /// The table takes 512 KiB. With 10,000 flows, one bucket in 200,000 overflows.
    package static let capacity = 65_536
    /// The minimum of RFC 4787 section 4.3.
    package static let idleSeconds: UInt64 = 120

    /// One cache line.
    private static var bucketSize: Int { 8 }
    private static var timeMask: UInt64 { 0xFF_FFFF }

    private let records: UnsafeMutablePointer<Atomic<UInt64>>
    private let hasher = FlowHash()

    /// The caller must call ``deallocate()``.
    package init() {
        records = PacketMemory.prefaulted(Self.capacity * 8)
            .bindMemory(to: Atomic<UInt64>.self, capacity: Self.capacity)
    }

    package func deallocate() {
        records.deallocate()
    }

    /// Records a request, or refreshes its record.
    ///
    /// - Parameter now: Boot clock nanoseconds.
    @inline(never)
    package func record(_ request: ParsedPacket, at now: UInt64) {
        let hash = hash(
            client: (request.source, request.sourcePort),
            server: (request.destination, request.destinationPort), isIPv6: request.isIPv6)
        let (bucket, fresh) = locate(hash, at: now)
        while !refresh(bucket, to: fresh) {
            var victim = 0
            var oldest = bucket[0].load(ordering: .relaxed)
            for position in 1..<Self.bucketSize {
                let record = bucket[position].load(ordering: .relaxed)
                if age(of: record, fresh) > age(of: oldest, fresh) {
                    (victim, oldest) = (position, record)
                }
            }
            // If another thread took the place, choose again rather than evict its new record.
            let (isStored, _) = bucket[victim].compareExchange(
                expected: oldest, desired: fresh, ordering: .sequentiallyConsistent)
            if isStored { return }
        }
    }

    /// Whether a packet responds to a recorded request. If so, the record is refreshed.
    @inline(never)
    package func admits(_ response: ParsedPacket, at now: UInt64) -> Bool {
        let hash = hash(
            client: (response.destination, response.destinationPort),
            server: (response.source, response.sourcePort), isIPv6: response.isIPv6)
        let (bucket, fresh) = locate(hash, at: now)
        return refresh(bucket, to: fresh)
    }

    /// Returns a flow's bucket, and the record that the flow has if it is used now.
    @inline(__always)
    private func locate(
        _ hash: UInt64, at now: UInt64
    ) -> (bucket: UnsafeMutablePointer<Atomic<UInt64>>, fresh: UInt64) {
        let first = Int(truncatingIfNeeded: hash) & (Self.capacity &- Self.bucketSize)
        // The top bit distinguishes a record from an empty place.
        let tag = (hash | 1 << 63) & ~Self.timeMask
        return (records + first, tag | (now / 1_000_000_000) & Self.timeMask)
    }

    /// Returns whether the bucket has a live record of the flow.
    @inline(__always)
    private func refresh(_ bucket: UnsafeMutablePointer<Atomic<UInt64>>, to fresh: UInt64) -> Bool {
        for position in 0..<Self.bucketSize {
            let record = bucket[position].load(ordering: .acquiring)
            guard record ^ fresh <= Self.timeMask else { continue }
            let age = age(of: record, fresh)
            guard age <= Self.idleSeconds else { continue }
            // At most one write per second keeps the cache line shared between the threads.
            if age > 0 {
                _ = bucket[position].compareExchange(
                    expected: record, desired: fresh, ordering: .relaxed)
            }
            return true
        }
        return false
    }

    /// The idle time in seconds. Each thread reads the clock once per round, so a record can be
    /// slightly ahead of this thread's time.
    @inline(__always)
    private func age(of record: UInt64, _ fresh: UInt64) -> UInt64 {
        guard record != 0 else { return .max }
        let age = (fresh &- record) & Self.timeMask
        return age > Self.timeMask &- Self.idleSeconds ? 0 : age
    }

    @inline(__always)
    private func hash(client: (UInt128, UInt16), server: (UInt128, UInt16), isIPv6: Bool) -> UInt64
    {
        hasher.hash(client, server, transport: TransportProtocol.udp, isIPv6: isIPv6)
    }
}

/// Owns a ``UDPFlowTable``, which outlives each policy.
final class UDPFlowMemory: Sendable {
    let table = UDPFlowTable()

    deinit {
        table.deallocate()
    }
}
