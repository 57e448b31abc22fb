import MeshBase
import NetAddress

/// Further UDP sockets of this node, each opened for one peer.
///
/// A router that accepts what comes to itself keeps an entry of a probe that came too early. The own
/// flow to where the probe came from then clashes with that entry and is given another port, and every
/// further probe keeps the entry alive. After an address changed, the packets under way are such probes.
/// A port that was never used has no such entry anywhere.
struct ExtraSockets {
    /// The socket through which holes are punched to one peer.
    private struct Socket {
        let id: UInt32
        let openedAt: BootInstant
        /// `nil` until it is open.
        var port: UInt16?
        /// Where others see it.
        var observed: SocketAddress?
        /// Whether somebody was asked how it is seen.
        var hasObservers = false
        /// Probes from it without an answer, oldest first.
        var probes: [UInt64] = []
    }

    /// What goes between a socket and one address.
    private struct Flow {
        let socket: UInt32
        let remote: SocketAddress
    }

    private var sockets: [NodeID: Socket] = [:]
    /// For which peer each socket is there, those of port guessing too.
    private var owners: [UInt32: NodeID] = [:]
    /// By their virtual addresses.
    private var flows: [SocketAddress: Flow] = [:]

    /// One for each peer that moved lately.
    private static let limit = 32
    /// The interpreter has its own bounds, well below.
    private static let flowLimit = 1_024
    /// Two rounds of probes at every address of a peer.
    private static let probeLimit = 96
    /// A member that is asked how it sees the socket has answered by then.
    private static let observationTime = Duration.milliseconds(400)

    // MARK: - Opening and closing

    func hasSocket(for node: NodeID) -> Bool { sockets[node] != nil }

    /// Opens a socket for a peer, unless there is one.
    ///
    /// - Returns: whether the peer can be told where others see the socket, or nobody will say.
    mutating func prepare(
        for node: NodeID, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [PathAction]
    ) -> Bool {
        if let socket = sockets[node] {
            return socket.observed != nil || now - socket.openedAt >= Self.observationTime
        }
        guard sockets.count < Self.limit, let id = reserve(for: node, random: &random) else {
            return true
        }
        sockets[node] = Socket(id: id, openedAt: now)
        actions.append(.socket(.openSocket(id)))
        return false
    }

    /// Draws the id of a new socket; `nil` if another one has it.
    mutating func reserve(for node: NodeID, random: inout SeededGenerator) -> UInt32? {
        let id = UInt32(truncatingIfNeeded: random.next())
        guard owners[id] == nil else { return nil }
        owners[id] = node
        return id
    }

    /// Records that a socket is open.
    ///
    /// - Returns: its peer; `nil` if nobody needs it any more.
    mutating func recordOpen(_ id: UInt32, port: UInt16) -> NodeID? {
        guard let owner = owners[id], sockets[owner]?.id == id else { return nil }
        sockets[owner]?.port = port
        return owner
    }

    /// Chooses two members on the Internet who shall say how they see the socket of a peer.
    mutating func chooseObservers(
        for node: NodeID, among peers: PeerTable<PeerPaths>, at now: BootInstant
    ) -> [(node: NodeID, address: SocketAddress)] {
        let observers = peers.compactMap { other, peer -> (NodeID, SocketAddress)? in
            guard other != node, let address = peer.selected, !address.isVirtual,
                address.ip.isIPv4, !address.ip.isPrivate, peer.isUsable(address, at: now)
            else { return nil }
            return (other, address)
        }.sorted { $0.0 < $1.0 }.prefix(2)
        sockets[node]?.hasObservers = !observers.isEmpty
        return Array(observers)
    }

    /// Uses a socket of port guessing for the peer from now on, instead of the one that it had.
    mutating func adopt(
        _ id: UInt32, for node: NodeID, at now: BootInstant, into actions: inout [PathAction]
    ) {
        close(of: node, into: &actions)
        sockets[node] = Socket(id: id, openedAt: now)
    }

    mutating func close(of node: NodeID, into actions: inout [PathAction]) {
        guard let socket = sockets.removeValue(forKey: node) else { return }
        close(socket.id, into: &actions)
    }

    mutating func close(_ id: UInt32, into actions: inout [PathAction]) {
        owners[id] = nil
        actions.append(.socket(.closeSocket(id)))
    }

    /// Whether the socket of a peer is older than any attempt to punch.
    func isLeftOver(of node: NodeID, at now: BootInstant) -> Bool {
        sockets[node].map { now - $0.openedAt > HolePunching.longestAttempt } ?? false
    }

    // MARK: - Probes

    /// The socket of a peer, if it is open.
    func openSocket(for node: NodeID) -> UInt32? {
        sockets[node].flatMap { $0.port == nil ? nil : $0.id }
    }

    /// Whether holes may be punched from the socket. Before it is known how others see it, the peer would
    /// not have opened for it, and a probe would spoil it.
    func isReady(for node: NodeID) -> Bool {
        sockets[node].map { $0.observed != nil || !$0.hasObservers } ?? false
    }

    mutating func recordProbe(_ id: UInt64, for node: NodeID) {
        sockets[node]?.probes.append(id)
        if let count = sockets[node]?.probes.count, count > Self.probeLimit {
            sockets[node]?.probes.removeFirst()
        }
    }

    /// Records the answer to a probe.
    ///
    /// - Returns: the peer of the socket from which the probe went; `nil` if it was none of them.
    mutating func recordAnswer(to id: UInt64) -> NodeID? {
        guard let owner = sockets.first(where: { $0.value.probes.contains(id) })?.key else {
            return nil
        }
        sockets[owner]?.probes.removeAll { $0 == id }
        return owner
    }

    /// Records where others see the socket of a peer.
    ///
    /// - Returns: whether that is news.
    mutating func recordObserved(_ address: SocketAddress, of node: NodeID) -> Bool {
        guard address.isUsableCandidate, !address.ip.isPrivate,
            sockets[node]?.observed != address
        else { return false }
        sockets[node]?.observed = address
        return true
    }

    /// Where a peer may find its socket: where others see it, or where a NAT that keeps ports shows it.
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

    /// - Returns: false if there was none.
    mutating func removeFlow(_ address: SocketAddress) -> Bool {
        flows.removeValue(forKey: address) != nil
    }

    func remote(of address: SocketAddress) -> SocketAddress? { flows[address]?.remote }

    /// To which flows lead.
    var remoteHosts: Set<IPAddress> { Set(flows.values.map(\.remote.ip)) }

    /// The socket to which a virtual address belongs.
    func socket(of address: SocketAddress) -> UInt32? { flows[address]?.socket }

    /// Whether a datagram from `address` may become a path to `node`: what comes to a socket that is
    /// there for another peer does not.
    func accepts(_ node: NodeID, from address: SocketAddress) -> Bool {
        guard address.isExtraSocket else { return true }
        return flows[address].map { owners[$0.socket] == node } ?? false
    }

    func fingerprint(into hash: inout Fingerprint) {
        for address in flows.keys.sorted() { hash.mix(address.description) }
        for id in owners.keys.sorted() { hash.mix(UInt64(id)) }
    }
}
