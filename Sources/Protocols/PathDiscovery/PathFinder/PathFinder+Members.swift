import MeshBase
import NetAddress

/// Who is known, and where somebody may be.
extension PathFinder {
    /// The node admits members in the same step in which they show their certificate. It refuses those for
    /// whom it has no room and those that lie, and then nobody needs them.
    private static let newcomerLimit = 64

    /// Adds a member whose certificate the node keeps.
    package mutating func admit(_ credential: PeerCredential) {
        newcomers.removeAll { $0 == credential.node }
        addPeer(credential)
    }

    /// Adds somebody who showed a certificate, until others come or the node admits it.
    mutating func addNewcomer(
        _ credential: PeerCredential, into actions: inout [PathAction]
    ) throws(PathDropReason) {
        if addPeer(credential) {
            newcomers.append(credential.node)
            if newcomers.count > Self.newcomerLimit {
                remove(newcomers.removeFirst(), into: &actions)
            }
        }
        guard messages.hasKey(with: credential.node, configuration) else { throw .unauthenticated }
    }

    /// - Returns: whether it was not known.
    @discardableResult
    private mutating func addPeer(_ credential: PeerCredential) -> Bool {
        guard credential.node != localNode, peers[credential.node] == nil else { return false }
        peers[credential.node] = PeerPaths()
        messages.add(credential)
        return true
    }

    /// Forgets a member, and closes what is there for it.
    package mutating func remove(_ node: NodeID, into actions: inout [PathAction]) {
        extraSockets.close(of: node, into: &actions)
        newcomers.removeAll { $0 == node }
        peers[node] = nil
        messages.remove(node)
        punching.remove(node)
        guessing.remove(node)
        endChannels(relayClient.remove(node), into: &actions)
    }

    /// Verifies certificates with `verify` from now on, for example after one was revoked, and forgets a
    /// member that it refuses: its messages are a stranger's.
    package mutating func forget(
        _ node: NodeID, verifyingWith verify: @escaping @Sendable ([UInt8]) -> PeerCredential?,
        into actions: inout [PathAction]
    ) {
        configuration.verifyCredential = verify
        remove(node, into: &actions)
    }

    /// Introduces this node with another certificate from now on.
    package mutating func setCredential(_ credential: [UInt8]) {
        configuration.credential = credential
    }

    /// Whether the member has shown that it has the tunnel key in its certificate.
    package func provesKey(_ node: NodeID) -> Bool { messages.provesKey(node) }

    // MARK: - First contact

    /// Adds an address where a member may be; it gets a hello at once.
    package mutating func addCandidate(
        _ address: SocketAddress, source: CandidateSource, at now: BootInstant
    ) {
        guard !address.isVirtual,
            address.isUsableCandidate || (address.ip.isLoopback && address.port != 0)
        else { return }
        if now < twins.searchUntil { twins.probe(address, at: now) }
        addTarget(address, source: source, at: now)
    }

    /// The same for any address, also a virtual one, which nobody outside may name.
    mutating func addTarget(
        _ address: SocketAddress, source: CandidateSource, at now: BootInstant
    ) {
        // What the local network or the user says is worth a hello even where a member answered before: the
        // machine behind the address may have a new identity.
        let isWorthIt =
            source >= .lan || !peers.values.contains { $0.selected == address }
            || firstContact.contains(address)
        guard isWorthIt, !leadsThroughMesh(address),
            firstContact.add(address, source: source, at: now)
        else { return }
        if !address.isVirtual { checkStreamsIfIdle(at: now) }
    }

    /// Sends hellos to an address at which a member was.
    mutating func retryHello(to address: SocketAddress, at now: BootInstant) {
        guard !leadsThroughMesh(address) else { return }
        _ = firstContact.add(address, source: .member, at: now)
    }

    mutating func sendHello(
        to address: SocketAddress, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [PathAction]
    ) {
        guard
            let transaction = firstContact.nextHello(to: address, at: now, random: &random)
        else { return }
        sendContact(.hello, transaction, to: address, random: &random, into: &actions)
    }

    // MARK: - Own addresses

    /// Records how a member sees this node.
    mutating func recordObserved(
        _ address: SocketAddress, by node: NodeID, at place: SocketAddress, now: BootInstant,
        into actions: inout [PathAction]
    ) {
        if ownAddresses.record(address, seenBy: node, at: place) {
            repeatPunchRequests(at: now, into: &actions)
        }
    }

    /// Handles that a gateway sends what comes to `address` to this machine from now on; `nil`: none does.
    package mutating func setMapped(
        _ address: SocketAddress?, at now: BootInstant, into actions: inout [PathAction]
    ) {
        guard address != ownAddresses.mapped else { return }
        ownAddresses.mapped = address
        if address != nil { repeatPunchRequests(at: now, into: &actions) }
    }

    /// This node has another address: members without a direct path to it open their NATs for the wrong one.
    private mutating func repeatPunchRequests(
        at now: BootInstant, into actions: inout [PathAction]
    ) {
        for node in peers.keys.sorted() {
            guard let peer = peers[node], peer.keepAliveUntil > now else { continue }
            // What was probed meanwhile has spoiled the extra socket, too.
            if punching.cancel(node) { extraSockets.close(of: node, into: &actions) }
            punching.allowAttempt(with: node)
            peers[node]?.check(by: now)
        }
    }

    /// Where others see this node, the newest first.
    package var observedAddresses: [SocketAddress] { ownAddresses.observed }

    /// How the NAT in front of this machine behaves, from what others see.
    package var natBehaviour: NATBehaviour { ownAddresses.natBehaviour }
}
