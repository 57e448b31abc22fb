import MeshBase

/// Rate-limits the ledger's disk writes, in pages. Even the shortest append writes one page.
///
/// Each identity has its own rate limit, but a token can certify any number of identities.
struct LedgerWriteBudget {
    /// A burst of 16 MiB, which is several full ledgers.
    static let burstPages = 4_096
    /// A sustained rate of 32 KiB per second.
    private static let pageInterval = Duration.milliseconds(125)
    private static let pageBytes = 4_096

    private var rate = RateLimit()

    func hasRoom(at now: BootInstant) -> Bool {
        rate.allows(at: now, interval: Self.pageInterval, burst: Self.burstPages)
    }

    /// Counts one write.
    mutating func charge(bytes: Int, at now: BootInstant) {
        rate.charge(at: now, interval: Self.pageInterval * (1 + bytes / Self.pageBytes))
    }
}
