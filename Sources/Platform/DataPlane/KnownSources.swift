import CLinux
import LinuxIO

/// A set of 64-bit hashes of peer endpoints. It takes 8 KiB and is queried only during a flood.
struct KnownSources: ~Copyable {
    /// The same as the kernel filter's capacity. The table is at most half full.
    static let capacity = DatagramSamplingFilter.knownCapacity
    private static let bucketCount = 2 * capacity

    private let digests: UnsafeMutablePointer<UInt64>
    private var count = 0
    /// Secret, so that an attacker cannot choose an address that collides with a peer's.
    private let multiplier: UInt64

    init(seed: UInt64) {
        multiplier = seed | 1
        digests = PacketMemory.prefaulted(KnownSources.bucketCount, of: 0)
    }

    deinit {
        digests.deallocate()
    }

    mutating func removeAll() {
        digests.update(repeating: 0, count: KnownSources.bucketCount)
        count = 0
    }

    /// Does nothing once the set holds ``capacity`` sources.
    mutating func insert(_ source: clinux_address) {
        guard count < KnownSources.capacity, !contains(source) else { return }
        let digest = digest(of: source)
        var bucket = firstBucket(of: digest)
        while digests[bucket] != 0 { bucket = (bucket + 1) % KnownSources.bucketCount }
        digests[bucket] = digest
        count += 1
    }

    func contains(_ source: clinux_address) -> Bool {
        let digest = digest(of: source)
        var bucket = firstBucket(of: digest)
        while digests[bucket] != 0 {
            if digests[bucket] == digest { return true }
            bucket = (bucket + 1) % KnownSources.bucketCount
        }
        return false
    }

    private func firstBucket(of digest: UInt64) -> Int {
        Int(truncatingIfNeeded: digest >> 32) % KnownSources.bucketCount
    }

    private func digest(of source: clinux_address) -> UInt64 {
        let (high, low) = source.halves
        var mixed = (high ^ multiplier) &* 0x9E37_79B9_7F4A_7C15
        mixed = (mixed ^ mixed >> 29 ^ low) &* multiplier
        mixed = (mixed ^ mixed >> 32 ^ UInt64(source.port)) &* 0xBF58_476D_1CE4_E5B9
        // 0 marks an empty entry.
        return (mixed ^ mixed >> 31) | 1
    }
}
