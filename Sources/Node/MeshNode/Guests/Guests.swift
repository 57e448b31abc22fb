import Cryptography
import MeshBase
import NetAddress
import WireGuard

/// The node component that serves guests: non-member devices with the standard WireGuard app.
///
///     the ledger lists the guests and their serving members     GuestEntry, GuestTable
///          |
///     a guest completes a handshake with this node              Guests
///          |
///     the move is published, and members route via this node    Guests+Tunnels
///
/// A guest is configured with one member's key. It moves only when its user selects another member
/// in the app.
struct Guests: Sendable {
    let node: NodeID
    private(set) var book = GuestTable()
    /// The tunnels of guests that connected here and have not moved since.
    private(set) var tunnels: [StaticPublicKey: GuestTunnel] = [:]
    /// Moves to this member that are not in the ledger yet.
    private var arrivals: [StaticPublicKey: GuestMove] = [:]
    /// The guests that each member serves.
    private var served: [NodeID: [StaticPublicKey]] = [:]
    /// Each guest's mesh addresses, IPv6 first.
    private(set) var addresses: [StaticPublicKey: [IPAddress]] = [:]
    /// When to publish the guests served here; `nil` if the ledger is up to date.
    private(set) var deadline: BootInstant?
    private var announcedAt: BootInstant?

    /// Limits ledger updates when two devices share one configuration and each handshake is a move.
    private static let announcementInterval = Duration.seconds(2)

    init(node: NodeID) { self.node = node }

    private func latestMove(of guest: StaticPublicKey) -> GuestMove? {
        [book.latestMove(of: guest), arrivals[guest]].compactMap { $0 }.max()
    }

    /// Returns the member with the guest's latest handshake, or `nil` if the guest never connected.
    func server(of guest: StaticPublicKey) -> NodeID? { latestMove(of: guest)?.member }

    /// Returns the guest addresses routed via `member`, which are also valid source addresses from
    /// it.
    func addresses(through member: NodeID) -> [IPAddress] {
        (served[member] ?? []).flatMap { addresses[$0] ?? [] }
    }

    // MARK: - The ledger

    /// Replaces the guest table with the ledger's current state.
    ///
    /// - Returns: new guests, and guests whose tunnels here end because they were removed or moved.
    mutating func update(_ new: GuestTable) -> (added: [StaticPublicKey], ended: [StaticPublicKey])
    {
        let former = book
        let wereHere = tunnels.keys.filter { server(of: $0) == node }
        book = new
        arrivals = arrivals.filter { key, move in
            book.guests[key] != nil && book.latestMove(of: key).map { $0 < move } ?? true
        }
        let gone = former.guests.keys.filter { new.guests[$0] == nil }
        let ended = gone + wereHere.filter { new.guests[$0] != nil && server(of: $0) != node }
        for key in ended { tunnels[key] = nil }
        updateServers()
        return (new.guests.keys.filter { former.guests[$0] == nil }.sorted(), ended.sorted())
    }

    private mutating func updateServers() {
        served = [:]
        for key in book.guests.keys.sorted() {
            if let member = server(of: key) { served[member, default: []].append(key) }
        }
    }

    /// Assigns each guest its configured addresses, if they are inside the mesh and unused. Any member
    /// can write any address into a guest's entry, so a guest never wins a conflict.
    mutating func updateAddresses(_ machines: MachineDirectory) {
        addresses = [:]
        guard !book.guests.isEmpty else { return }
        let blocks = machines.meshPrefixes
        var taken = machines.reservedIPv4s.union(
            [machines.ipv6] + machines.members.values.map(\.certificate.ipv6))
        for (key, guest) in book.guests.sorted(by: { $0.key < $1.key }) {
            addresses[key] = [guest.ipv6, guest.ipv4].compactMap { $0 }.filter { address in
                blocks.contains { $0.contains(address) } && taken.insert(address).inserted
            }
        }
    }

    /// Returns the ledger value that lists the guests served here.
    mutating func announcement(at now: BootInstant) -> [UInt8] {
        deadline = nil
        announcedAt = now
        var moves: [UInt64: UInt64] = [:]
        for key in served[node] ?? [] {
            moves[GuestEntry.handle(of: key)] = latestMove(of: key)?.number
        }
        return GuestEntry.encode(served: moves)
    }

    // MARK: - Sessions

    /// Applies a change to a guest's tunnel. Ignores changes to member tunnels.
    mutating func tunnelChanged(_ change: TunnelAction, _ context: inout StepContext) {
        switch change {
        case .installSession(let key, let session):
            guard book.guests[key] != nil else { return }
            tunnels[key, default: GuestTunnel()].sessions.append(session)
        case .useSession(let key, let session):
            guard let guest = book.guests[key] else { return }
            tunnels[key, default: GuestTunnel()].sending = session
            recordArrival(guest, &context)
        case .removeSession(let key, let index):
            guard tunnels[key] != nil else { return }
            tunnels[key]?.retire(sessionWithIndex: index)
        case .endpointChanged(let key, let address):
            guard book.guests[key] != nil else { return }
            tunnels[key, default: GuestTunnel()].endpoint = address
        case .unreachable, .reserveTimestamp, .send, .dropped:
            return
        }
    }

    /// Records that a guest has used a session with this member and is now served here.
    private mutating func recordArrival(_ guest: Guest, _ context: inout StepContext) {
        guard server(of: guest.key) != node else { return }
        context.log(.notice, "guest \(guest.name) connected")
        arrivals[guest.key] = .next(after: latestMove(of: guest.key), to: node)
        updateServers()
        let now = context.now.boot
        deadline = deadline ?? max(now, announcedAt.map { $0 + Self.announcementInterval } ?? now)
    }
}

/// The tunnel to a guest that this member serves.
struct GuestTunnel: Equatable, Sendable {
    /// The guest's current endpoint, which changes when it roams.
    var endpoint: SocketAddress?
    var sending: TransportSession?
    var sessions: [TransportSession] = []
    private var retiredTraffic = Traffic()

    mutating func retire(sessionWithIndex index: UInt32) {
        for session in sessions where session.localIndex == index {
            retiredTraffic = retiredTraffic + Traffic(session.activity)
        }
        sessions.removeAll { $0.localIndex == index }
        if sending?.localIndex == index { sending = nil }
    }

    var traffic: Traffic { sessions.reduce(retiredTraffic) { $0 + Traffic($1.activity) } }
}
