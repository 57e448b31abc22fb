import MeshBase

/// The nodes at which recent lookups ended. A repeated lookup starts there, and saves most of its hosts.
struct RecentHolders: Sendable {
    private var entries: [KademliaID: (contacts: [NodeContact], foundAt: BootInstant)] = [:]

    /// The slots of three hours under two secrets.
    private static let limit: Int = 64
    /// Longer than the pauses of a node that searches, and shorter than those of an idle one.
    private static let lifetime: Duration = .seconds(420)

    subscript(target: KademliaID) -> [NodeContact] { entries[target]?.contacts ?? [] }

    mutating func record(_ contacts: [NodeContact], of target: KademliaID, at now: BootInstant) {
        guard entries[target] != nil || entries.count < Self.limit else { return }
        entries[target] = (contacts, now)
    }

    mutating func expire(at now: BootInstant) {
        entries = entries.filter { now - $0.value.foundAt < Self.lifetime }
    }
}
