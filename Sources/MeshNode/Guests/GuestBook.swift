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
}

/// Which guests there are and which members serve them, as the ledger says. Equal ledgers make equal books.
struct GuestBook: Equatable, Sendable {
    private(set) var guests: [StaticPublicKey: Guest] = [:]
    /// The IPv4 addresses in their configurations: no machine takes one of these.
    private(set) var ipv4s: Set<IPAddress> = []
    /// The latest move of each guest.
    private var moves: [StaticPublicKey: GuestMove] = [:]
    /// Whom others removed of those that each member let in.
    private(set) var removed: Set<StaticPublicKey> = []
    /// Tunnel keys of members that somebody let in as guests, which they are not: a key has one peer.
    private(set) var memberKeys: Set<StaticPublicKey> = []

    /// As many as one member can name as served in one entry.
    static let limit = 200
    /// Let in by one member: each is an entry of that member, which needs room for others.
    static let hostLimit = 40

    init() {}

    /// - Parameter entries: those of the bucket `guest` that are alive.
    init(_ entries: [LedgerEntry], meshID: [UInt8], isMemberKey: (StaticPublicKey) -> Bool) {
        var letIn: [StaticPublicKey: Guest] = [:]
        var served: [(member: NodeID, moves: [UInt64: UInt64])] = []
        for entry in entries {
            if entry.key == GuestEntry.servedKey {
                served.append((entry.owner, GuestEntry.served(decoding: entry.value)))
                continue
            }
            guard let key = GuestEntry.guest(ofKey: entry.key),
                let content = try? GuestEntry(decoding: entry.value)
            else { continue }
            switch content {
            case .removed: removed.insert(key)
            case .letIn where isMemberKey(key): memberKeys.insert(key)
            case .letIn(let name, let ipv4):
                // Whoever repeats what another member wrote changes nothing.
                if let other = letIn[key], other.host < entry.owner { continue }
                letIn[key] = Guest(
                    key: key, name: name, ipv4: ipv4,
                    ipv6: MeshAddressing.address(ofGuest: key.bytes, meshID: meshID),
                    host: entry.owner)
            }
        }
        // A removal wins, in whatever order the entries came.
        for (key, guest) in letIn.sorted(by: { $0.key < $1.key })
        where !removed.contains(key) && guests.count < GuestBook.limit {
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

    /// Where the guest is, as far as the members know.
    func latestMove(of guest: StaticPublicKey) -> GuestMove? { moves[guest] }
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
