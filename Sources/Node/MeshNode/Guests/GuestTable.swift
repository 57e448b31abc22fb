import Cryptography
import Ledger
import Membership
import MeshBase
import NetAddress

/// A device that is not a member, such as a phone with the standard WireGuard app. One member adds
/// it, and any member can serve it.
package struct Guest: Hashable, Sendable {
    package let key: StaticPublicKey
    /// One DNS label, lower case.
    package let name: String
    /// The address in the guest's configuration. It never changes.
    package let ipv4: IPAddress?
    package let ipv6: IPAddress
    /// The member that added the guest.
    package let host: NodeID
    /// Whether it may reach the Internet through the member that serves it, if that is an exit node.
    package let allowsExit: Bool
}

/// The guests and the members that serve them, according to the ledger.
struct GuestTable: Equatable, Sendable {
    private(set) var guests: [StaticPublicKey: Guest] = [:]
    /// The guests' configured IPv4 addresses, which machines avoid when they choose an address.
    private(set) var ipv4s: Set<IPAddress> = []
    /// Each guest's most recent move to a member.
    private var moves: [StaticPublicKey: GuestMove] = [:]
    /// The handles of removed guests.
    private(set) var removed: Set<UInt64> = []
    /// The members with an entry that adds each key, including keys that were removed.
    private(set) var hosts: [StaticPublicKey: [NodeID]] = [:]

    /// The number of served guests that one member can list in one entry.
    static let limit = 200
    /// The limit per adding member. Each guest uses one of that member's limited ledger entries.
    static let hostLimit = 40

    init() {}

    /// - Parameters:
    ///   - entries: the live entries of the `guest` bucket.
    ///   - knownRemovals: handles that were removed earlier. A removal applies while any entry adds
    ///     its guest, even if the removal's own entry is gone.
    init(
        _ entries: [LedgerEntry], knownRemovals: Set<UInt64>, meshID: [UInt8],
        isMemberKey: (StaticPublicKey) -> Bool
    ) {
        var added: [StaticPublicKey: Guest] = [:]
        var served: [(member: NodeID, moves: [UInt64: UInt64])] = []
        for entry in entries {
            if entry.key == GuestEntry.servedKey {
                served.append((entry.owner, GuestEntry.served(decoding: entry.value)))
                continue
            }
            guard let key = GuestEntry.guest(ofKey: entry.key),
                case .added(let name, let ipv4, let allowsExit)? = try? GuestEntry(
                    decoding: entry.value)
            else { continue }
            hosts[key, default: []].append(entry.owner)
            // A key identifies one peer.
            guard !isMemberKey(key) else { continue }
            // If several members add the same key, the lowest node ID wins.
            if let other = added[key], other.host < entry.owner { continue }
            added[key] = Guest(
                key: key, name: name, ipv4: ipv4,
                ipv6: MeshAddressing.address(ofGuest: key.bytes, meshID: meshID),
                host: entry.owner, allowsExit: allowsExit)
        }
        removed = GuestTable.removals(in: entries).union(knownRemovals.intersection(addedHandles))
        // A removal wins regardless of the order in which entries arrived.
        for (key, guest) in added.sorted(by: { $0.key < $1.key })
        where !isRemoved(key) && guests.count < GuestTable.limit {
            guests[key] = guest
            if let ipv4 = guest.ipv4 { ipv4s.insert(ipv4) }
        }
        for key in guests.keys {
            let handle = GuestEntry.handle(of: key)
            moves[key] = served.compactMap { entry in
                entry.moves[handle].map { GuestMove(number: $0, member: entry.member) }
            }.max()
        }
    }

    /// Returns the handles of the guests that these entries remove.
    static func removals(in entries: [LedgerEntry]) -> Set<UInt64> {
        Set(
            entries.flatMap { entry -> [UInt64] in
                entry.key == GuestEntry.removedKey
                    ? GuestEntry.removed(decoding: entry.value)
                    : entry.removedGuest.map { [GuestEntry.handle(of: $0)] } ?? []
            })
    }

    /// The handles of all keys that an entry adds.
    var addedHandles: Set<UInt64> { Set(hosts.keys.map(GuestEntry.handle)) }

    func isRemoved(_ key: StaticPublicKey) -> Bool { removed.contains(GuestEntry.handle(of: key)) }

    /// Returns the guest's most recent move recorded in the ledger.
    func latestMove(of guest: StaticPublicKey) -> GuestMove? { moves[guest] }
}

extension LedgerEntry {
    /// The guest that this entry of the bucket `guest` removes, if it is the removal of one key.
    var removedGuest: StaticPublicKey? {
        (try? GuestEntry(decoding: value)) == .removed ? GuestEntry.guest(ofKey: key) : nil
    }
}

/// Records that a guest connected to a member. The highest number is the most recent move.
struct GuestMove: Hashable, Comparable, Sendable {
    let number: UInt64
    let member: NodeID

    static func < (first: GuestMove, second: GuestMove) -> Bool {
        (first.number, first.member) < (second.number, second.member)
    }

    /// Returns the move to `member` that supersedes `former`.
    static func next(after former: GuestMove?, to member: NodeID) -> GuestMove {
        let (number, isLast) = (former?.number ?? 0).addingReportingOverflow(1)
        return GuestMove(number: isLast ? .max : number, member: member)
    }
}
