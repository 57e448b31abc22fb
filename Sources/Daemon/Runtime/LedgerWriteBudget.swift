import MeshBase

/// How much the ledger may write to the disk, counted in pages: the shortest append writes one.
///
/// Each identity has a rate of its own, but a token certifies any number of them.
struct LedgerWriteBudget {
    /// Pages at once: 16 MiB, which is several full ledgers.
    static let burstPages = 4_096
    /// Then 32 KiB a second.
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
