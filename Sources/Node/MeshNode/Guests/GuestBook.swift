import Cryptography
import Ledger
import Membership
import MeshBase
import NetAddress

/// A device that is no member: somebody's phone with the stock WireGuard app. A member lets it in, and
/// any of them serves it.
package struct Guest: Hashable, Sendable {
    package let key: StaticPublicKey
    /// One DNS label, lower case.
    package let name: String
    /// As its configuration has it, for ever.
    package let ipv4: IPAddress?
    package let ipv6: IPAddress
    /// Who let it in.
    package let host: NodeID
    /// Whether it may reach the Internet through the member that serves it, if that is an exit node.
    package let allowsExit: Bool
}

/// Which guests there are and which members serve them, as the ledger says.
struct GuestBook: Equatable, Sendable {
    private(set) var guests: [StaticPublicKey: Guest] = [:]
    /// The IPv4 addresses in their configurations: machines avoid these when they choose an address.
    private(set) var ipv4s: Set<IPAddress> = []
    /// The latest move of each guest.
    private var moves: [StaticPublicKey: GuestMove] = [:]
    /// The handles of removed guests.
    private(set) var removed: Set<UInt64> = []
    /// The members that hold an entry which adds a key, also for keys that were removed.
    private(set) var hosts: [StaticPublicKey: [NodeID]] = [:]
    /// Tunnel keys of members that somebody let in as guests, which they are not: a key has one peer.
    private(set) var memberKeys: Set<StaticPublicKey> = []

    /// As many as one member can name as served in one entry.
    static let limit = 200
    /// Let in by one member: each is an entry of that member, which needs room for others.
    static let hostLimit = 40

    init() {}

    /// - Parameters:
    ///   - entries: those of the bucket `guest` that are alive.
    ///   - knownRemovals: handles that were removed earlier. A removal applies for as long as an entry
    ///     adds its guest, even if the entry of the removal is gone.
    init(
        _ entries: [LedgerEntry], knownRemovals: Set<UInt64>, meshID: [UInt8],
        isMemberKey: (StaticPublicKey) -> Bool
    ) {
        var letIn: [StaticPublicKey: Guest] = [:]
        var served: [(member: NodeID, moves: [UInt64: UInt64])] = []
        for entry in entries {
            if entry.key == GuestEntry.servedKey {
                served.append((entry.owner, GuestEntry.served(decoding: entry.value)))
                continue
            }
            guard let key = GuestEntry.guest(ofKey: entry.key),
                case .letIn(let name, let ipv4, let allowsExit)? = try? GuestEntry(
                    decoding: entry.value)
            else { continue }
            hosts[key, default: []].append(entry.owner)
            guard !isMemberKey(key) else {
                memberKeys.insert(key)
                continue
            }
            // Whoever repeats what another member wrote changes nothing.
            if let other = letIn[key], other.host < entry.owner { continue }
            letIn[key] = Guest(
                key: key, name: name, ipv4: ipv4,
                ipv6: MeshAddressing.address(ofGuest: key.bytes, meshID: meshID),
                host: entry.owner, allowsExit: allowsExit)
        }
        removed = GuestBook.removals(in: entries).union(knownRemovals.intersection(addedHandles))
        // A removal wins, in whatever order the entries came.
        for (key, guest) in letIn.sorted(by: { $0.key < $1.key })
        where !isRemoved(key) && guests.count < GuestBook.limit {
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

    /// Where the guest is, as far as the members know.
    func latestMove(of guest: StaticPublicKey) -> GuestMove? { moves[guest] }
}

extension LedgerEntry {
    /// The guest that this entry of the bucket `guest` removes, if it is the removal of one key.
    var removedGuest: StaticPublicKey? {
        (try? GuestEntry(decoding: value)) == .removed ? GuestEntry.guest(ofKey: key) : nil
    }
}

/// A guest came to a member. The one with the greatest number is the latest.
struct GuestMove: Hashable, Comparable, Sendable {
    let number: UInt64
    let member: NodeID

    static func < (first: GuestMove, second: GuestMove) -> Bool {
        (first.number, first.member) < (second.number, second.member)
    }

    /// The guest comes to `member` now, from where it was.
    static func next(after former: GuestMove?, to member: NodeID) -> GuestMove {
        let (number, isLast) = (former?.number ?? 0).addingReportingOverflow(1)
        return GuestMove(number: isLast ? .max : number, member: member)
    }
}
