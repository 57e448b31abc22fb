import MeshBase
import NetAddress

/// Leaves the paths that respond to probes but do not carry the tunnel; see ``TunnelFailure``.
extension PathFinder {
    /// Handles the report that packets inside a member's tunnel get no response.
    package mutating func tunnelFailed(to node: NodeID, at now: BootInstant) {
        keepAlive(node, candidates: [], at: now)
        peers[node]?.suspectTunnel(at: now)
    }

    /// Handles the response to a probe, which shows whether the path or only the tunnel has failed.
    ///
    /// - Parameter isReported: whether the member has found the path filtered.
    mutating func confirmTunnelFailure(
        to node: NodeID, on address: SocketAddress, isReported: Bool, _ context: inout PathContext
    ) {
        let now = context.now
        if isReported { peers[node]?.handleFilterReport(on: address, at: now) }
        guard peers[node]?.confirmTunnelFailure(on: address, at: now) == true else { return }
        context.act(.pathFiltered(node, address))
        relayClient.retryNow(for: node)
        if configuration.canOpenSockets { streams.checkSoon(at: now) }
        peers[node]?.nextCheck = now
    }

    /// Requests the probes that are due on a member's filtered paths.
    mutating func sendProofs(to node: NodeID, _ context: inout PathContext) {
        for (address, due) in peers[node]?.proofTimes(at: context.now) ?? []
        where due <= context.now {
            let id = UInt32(truncatingIfNeeded: context.random.next())
            peers[node]?.paths[address]?.pendingProof = TunnelProof(id: id, sentAt: context.now)
            context.act(.probeTunnel(node, at: address, id: id))
        }
    }

    /// Handles a member's probe inside the tunnel.
    package mutating func tunnelProbed(
        by node: NodeID, on address: SocketAddress, at now: BootInstant
    ) {
        peers[node]?.requestProof(of: address, at: now)
    }

    /// Handles the response to a ``PathAction/probeTunnel(_:at:id:)``. Unknown IDs are ignored.
    package mutating func tunnelResponded(
        _ node: NodeID, to id: UInt32, _ context: inout PathContext
    ) {
        guard let address = peers[node]?.acceptProof(id, at: context.now) else { return }
        validatePath(to: node, at: address, &context)
        if configuration.canOpenSockets, streams.hasStreams { streams.checkSoon(at: context.now) }
    }

    /// Whether to respond to a member's probe or hello from `source`.
    func responds(to node: NodeID, at source: SocketAddress, now: BootInstant) -> Bool {
        // A response would make another peer's temporary socket look like a path to this node.
        guard extraSockets.accepts(node, from: source) else { return false }
        guard let peer = peers[node], peer.declines(source, at: now) else { return true }
        // The member would stop relaying on a path that it considers broken.
        return peer.unrelayedPath == source && selectedRelays.contains(node)
    }
}
