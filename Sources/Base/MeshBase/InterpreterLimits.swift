// The limits that both interpreters of a node apply: the runtime and the simulator.

/// The ring buffers from a packet thread to the control thread.
package enum EventRingLimits {
    /// The number of entries in each ring, a power of two.
    package static let capacity: Int = 512
}

/// When a TCP stream between two nodes is closed.
package enum StreamTiming {
    /// The time allowed to connect, and for an inbound peer to authenticate.
    package static let opening: Duration = .seconds(5)
    /// From the opening to the response to the first hello. After that, the node closes a stream
    /// whose path breaks.
    package static let firstResponse: Duration = opening + .seconds(6)
    /// Idle paths are probed every 25 s.
    package static let idle: Duration = .seconds(120)
}

/// When the hostnames of the configured peers are resolved again.
package enum PeerLookupTiming {
    package static let interval: Duration = .seconds(60)
    /// Shorter, so that a corrected DNS record takes effect quickly.
    package static let retryInterval: Duration = .seconds(10)
}

/// When the ledger file is rewritten with only its live records.
package enum LedgerCompaction {
    /// The minimum growth that justifies a compaction, in bytes.
    private static let minimumGrowth: Int = 1 << 18

    /// Whether a file that had `compactedSize` bytes after its last compaction has grown enough.
    package static func isDue(size: Int, compactedSize: Int) -> Bool {
        size - compactedSize > max(compactedSize, minimumGrowth)
    }
}
