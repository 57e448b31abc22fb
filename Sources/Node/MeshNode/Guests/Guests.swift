import Cryptography
import MeshBase
import NetAddress
import WireGuard

/// The part of a node that serves guests: devices with the stock WireGuard app, which are no members.
///
///     the ledger: who is a guest, and where each one is        GuestEntry, GuestBook
///          |
///     handshakes in the tunnels of Members: a guest comes      Guests
///          |
///     the ledger hears it, and every member sends to this one  Node+Guests
///
/// A guest knows one member by its key. It comes to another one when a person says so in its app.
struct Guests: Sendable {
    private let node: NodeID
    private(set) var book = GuestBook()
    /// Those that came here and did not go to another member since.
    private(set) var tunnels: [StaticPublicKey: GuestTunnel] = [:]
    /// Moves to this member of which the ledger does not know yet.
    private var arrivals: [StaticPublicKey: GuestMove] = [:]
    /// The guests of each member that serves some.
    private var served: [NodeID: [StaticPublicKey]] = [:]
    /// What each guest is reached at, IPv6 first.
    private(set) var addresses: [StaticPublicKey: [IPAddress]] = [:]
    /// When to tell the others who is here; `nil` when they know.
    private(set) var deadline: BootInstant?
    private var announcedAt: BootInstant?

    /// One configuration on two devices would otherwise move with each of their handshakes.
    private static let announcementInterval = Duration.seconds(2)

    init(node: NodeID) { self.node = node }

    private func latestMove(of guest: StaticPublicKey) -> GuestMove? {
        [book.latestMove(of: guest), arrivals[guest]].compactMap { $0 }.max()
    }

    /// Who has the guest's latest handshake; `nil` when it never came.
    func server(of guest: StaticPublicKey) -> NodeID? { latestMove(of: guest)?.member }

    /// What packets to a member may have as destination, and packets from it as source, beside its own.
    func addresses(through member: NodeID) -> [IPAddress] {
        (served[member] ?? []).flatMap { addresses[$0] ?? [] }
    }

    // MARK: - The ledger

    /// Takes what the ledger says now.
    ///
    /// - Returns: guests that are new, and those whose tunnels here end: they are removed or elsewhere.
    mutating func update(_ new: GuestBook) -> (letIn: [StaticPublicKey], ended: [StaticPublicKey]) {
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

    /// Gives each guest those addresses of its configuration that are in the mesh and free.
    ///
    /// - Parameter reserved: the addresses that no guest may have.
    mutating func updateAddresses(besides reserved: Set<IPAddress>, in blocks: [IPPrefix]) {
        var taken = reserved
        addresses = [:]
        for (key, guest) in book.guests.sorted(by: { $0.key < $1.key }) {
            addresses[key] = [guest.ipv6, guest.ipv4].compactMap { $0 }.filter { address in
                blocks.contains { $0.contains(address) } && taken.insert(address).inserted
            }
        }
    }

    /// What the ledger shall say of the guests here.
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

    /// Follows the tunnel of a guest; those of members are left alone.
    mutating func follow(_ change: TunnelAction, _ context: inout StepContext) {
        switch change {
        case .installSession(let key, let session):
            guard book.guests[key] != nil else { return }
            tunnels[key, default: GuestTunnel()].sessions.append(session)
        case .useSession(let key, let session):
            guard let guest = book.guests[key] else { return }
            tunnels[key, default: GuestTunnel()].sending = session
            come(guest, &context)
        case .removeSession(let key, let index):
            guard tunnels[key] != nil else { return }
            tunnels[key]?.retire(sessionWithIndex: index)
        case .endpointChanged(let key, let address):
            guard book.guests[key] != nil else { return }
            tunnels[key, default: GuestTunnel()].endpoint = address
        case .unreachable, .reserveTimestamp, .send, .dropped:
            return
        }
        context.act(.forwardingChanged)
    }

    /// A guest has used a session with this member: it is here now.
    private mutating func come(_ guest: Guest, _ context: inout StepContext) {
        guard server(of: guest.key) != node else { return }
        context.log(.notice, "guest \(guest.name) connected")
        arrivals[guest.key] = .next(after: latestMove(of: guest.key), to: node)
        updateServers()
        let now = context.now.boot
        deadline = deadline ?? max(now, announcedAt.map { $0 + Self.announcementInterval } ?? now)
    }

    func fingerprint(into fingerprint: inout Fingerprint) {
        for key in book.guests.keys.sorted() {
            fingerprint.mix(key.bytes.bytes)
            fingerprint.mix(server(of: key)?.description ?? "-")
            fingerprint.mix(latestMove(of: key)?.number ?? 0)
            fingerprint.mix(tunnels[key]?.endpoint?.description ?? "-")
            for session in tunnels[key]?.sessions ?? [] {
                fingerprint.mix(UInt64(session.localIndex))
            }
        }
        for handle in book.removed.sorted() { fingerprint.mix(handle) }
        fingerprint.mix(deadline)
    }
}

/// The tunnel to a guest at this member.
struct GuestTunnel: Sendable {
    /// Where it is; it may roam.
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
