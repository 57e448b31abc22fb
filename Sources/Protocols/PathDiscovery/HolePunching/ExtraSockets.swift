import MeshBase
import NetAddress

/// Additional UDP sockets for hole punching, each dedicated to one peer.
///
/// A router that accepts input creates a conntrack entry for a probe that arrives too early. The
/// outbound flow to the probe's source then collides with that entry and gets a different port, and
/// each further probe keeps the entry alive. After an address change, packets in flight have the
/// same effect. A fresh port has no such entry on any router.
struct ExtraSockets {
    /// The socket used for hole punching to one peer.
    private struct Socket {
        let id: UInt32
        let openedAt: BootInstant
        /// `nil` until the socket is open.
        var port: UInt16?
        /// The socket's external address, as reported by other members.
        var observed: SocketAddress?
        /// Whether any member was queried for the external address.
        var hasObservers = false
        /// The IDs of outstanding probes, oldest first.
        var probes: [UInt64] = []
    }

    /// The traffic between a socket and one remote address.
    private struct Flow {
        let socket: UInt32
        let remote: SocketAddress
    }

    private var sockets: [NodeID: Socket] = [:]
    /// The peer of each socket, including port guessing sockets.
    private var owners: [UInt32: NodeID] = [:]
    /// Keyed by virtual address.
    private var flows: [SocketAddress: Flow] = [:]

    /// One socket for each peer that recently changed its address.
    private static let limit = 32
    /// The runtime that executes the socket commands has its own, much lower limits.
    private static let flowLimit = 1_024
    /// Two rounds of probes at every address of a peer.
    private static let probeLimit = 96
    /// How long to wait for an observer to report the external address.
    private static let observationTime = Duration.milliseconds(400)

    // MARK: - Opening and closing

    func hasSocket(for node: NodeID) -> Bool { sockets[node] != nil }

    /// Opens a socket for a peer, unless one exists.
    ///
    /// - Returns: whether punching can start, because the external address is known or will not be
    ///   reported.
    mutating func prepare(for node: NodeID, _ context: inout PathContext) -> Bool {
        if let socket = sockets[node] {
            return socket.observed != nil || context.now - socket.openedAt >= Self.observationTime
        }
        guard sockets.count < Self.limit, let id = reserve(for: node, random: &context.random)
        else {
            return true
        }
        sockets[node] = Socket(id: id, openedAt: context.now)
        context.act(.socket(.openSocket(id)))
        return false
    }

    /// Generates a random ID for a new socket. Returns `nil` on a collision.
    mutating func reserve(for node: NodeID, random: inout SeededGenerator) -> UInt32? {
        let id = UInt32(truncatingIfNeeded: random.next())
        guard owners[id] == nil else { return nil }
        owners[id] = node
        return id
    }

    /// Records that a socket is open.
    ///
    /// - Returns: the socket's peer, or `nil` if the socket is no longer needed.
    mutating func recordOpen(_ id: UInt32, port: UInt16) -> NodeID? {
        guard let owner = owners[id], sockets[owner]?.id == id else { return nil }
        sockets[owner]?.port = port
        return owner
    }

    /// The peer that a socket is for.
    func owner(of id: UInt32) -> NodeID? { sockets.first { $0.value.id == id }?.key }

    /// Chooses two members with public addresses to report the external address of a peer's socket.
    mutating func chooseObservers(
        for node: NodeID, among peers: PeerTable<PeerPaths>, at now: BootInstant
    ) -> [(node: NodeID, address: SocketAddress)] {
        let observers = peers.compactMap { other, peer -> (NodeID, SocketAddress)? in
            guard other != node, let address = peer.selected, !address.isVirtual,
                address.ip.isIPv4, !address.ip.isInternal, peer.isUsable(address, at: now)
            else { return nil }
            return (other, address)
        }.sorted { $0.0 < $1.0 }.prefix(2)
        sockets[node]?.hasObservers = !observers.isEmpty
        return Array(observers)
    }

    /// Replaces the peer's socket with a port guessing socket.
    mutating func adopt(_ id: UInt32, for node: NodeID, _ context: inout PathContext) {
        close(of: node, &context)
        sockets[node] = Socket(id: id, openedAt: context.now)
    }

    mutating func close(of node: NodeID, _ context: inout PathContext) {
        guard let socket = sockets.removeValue(forKey: node) else { return }
        close(socket.id, &context)
    }

    mutating func close(_ id: UInt32, _ context: inout PathContext) {
        owners[id] = nil
        context.act(.socket(.closeSocket(id)))
    }

    /// Whether a peer's socket has outlived the longest possible hole punching attempt.
    func isExpired(of node: NodeID, at now: BootInstant) -> Bool {
        sockets[node].map { now - $0.openedAt > HolePunching.longestAttempt } ?? false
    }

    // MARK: - Probes

    /// The socket of a peer, if it is open.
    func openSocket(for node: NodeID) -> UInt32? {
        sockets[node].flatMap { $0.port == nil ? nil : $0.id }
    }

    /// Whether the socket can be used for punching. Until its external address is known, the peer
    /// has not opened its NAT for it, and a probe would create a conflicting entry there.
    func isReady(for node: NodeID) -> Bool {
        sockets[node].map { $0.observed != nil || !$0.hasObservers } ?? false
    }

    mutating func recordProbe(_ id: UInt64, for node: NodeID) {
        sockets[node]?.probes.append(id)
        if let count = sockets[node]?.probes.count, count > Self.probeLimit {
            sockets[node]?.probes.removeFirst()
        }
    }

    /// Records the response to a probe.
    ///
    /// - Returns: the peer whose socket sent the probe, or `nil` if no extra socket did.
    mutating func recordResponse(to id: UInt64) -> NodeID? {
        guard let owner = sockets.first(where: { $0.value.probes.contains(id) })?.key else {
            return nil
        }
        sockets[owner]?.probes.removeAll { $0 == id }
        return owner
    }

    /// Records the external address of a peer's socket.
    ///
    /// - Returns: whether the address changed.
    mutating func recordObserved(_ address: SocketAddress, of node: NodeID) -> Bool {
        guard address.isUsableCandidate, !address.ip.isInternal,
            sockets[node]?.observed != address
        else { return false }
        sockets[node]?.observed = address
        return true
    }

    /// Returns the external address of a peer's socket: the observed one, or as a last resort the one
    /// that a port-preserving NAT would assign.
    func candidates(for node: NodeID, own: IPAddress?) -> [SocketAddress] {
        guard let socket = sockets[node], let port = socket.port else { return [] }
        if let observed = socket.observed { return [observed] }
        return own.map { [SocketAddress(ip: $0, port: port)] } ?? []
    }

    // MARK: - Flows

    var hasFlows: Bool { !flows.isEmpty }

    mutating func addFlow(_ address: SocketAddress, of id: UInt32, to remote: SocketAddress) {
        guard address.isExtraSocket, owners[id] != nil, flows.count < Self.flowLimit else { return }
        flows[address] = Flow(socket: id, remote: remote)
    }

    /// - Returns: `false` if there was no such flow.
    mutating func removeFlow(_ address: SocketAddress) -> Bool {
        flows.removeValue(forKey: address) != nil
    }

    func remote(of address: SocketAddress) -> SocketAddress? { flows[address]?.remote }

    /// The socket to which a virtual address belongs.
    func socket(of address: SocketAddress) -> UInt32? { flows[address]?.socket }

    /// Whether `address` may become a path to `node`. A flow on another peer's socket may not.
    func accepts(_ node: NodeID, from address: SocketAddress) -> Bool {
        guard address.isExtraSocket else { return true }
        return flows[address].map { owners[$0.socket] == node } ?? false
    }
}
