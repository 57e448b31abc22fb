import MeshBase
import NetAddress

// A knock only shows where a hello will get through:
//
//     size  field
//     8     prefix of the sender's node ID
//     8     prefix of the receiver's node ID
extension Meetings {
    func knock(for node: NodeID, _ wire: inout PathWire, random: inout SeededGenerator) -> [UInt8] {
        var writer = ByteWriter(capacity: 16)
        writer.write(localNode.bytes.prefix64)
        writer.write(node.bytes.prefix64)
        return wire.sealContact(.knock, writer.bytes, as: "knock", random: &random)
    }

    func sender(ofKnock datagram: [UInt8], _ wire: PathWire, at now: BootInstant)
        throws(PathDropReason) -> NodeID
    {
        guard let body = wire.configuration.keys.openContact(datagram) else {
            throw .unauthenticated
        }
        var reader = ByteReader(body)
        guard let sender = try? reader.readUInt64(), let receiver = try? reader.readUInt64() else {
            throw .malformed
        }
        guard receiver == localNode.bytes.prefix64,
            let node = expectedNode(withTag: sender, at: now)
        else { throw .unexpected }
        return node
    }

    private func expectedNode(withTag tag: UInt64, at now: BootInstant) -> NodeID? {
        let unreached: [NodeID] = history.unreached(at: now).map(\.node)
        return (Array(running.keys) + Array(arrivals.keys) + unreached)
            .filter { $0.bytes.prefix64 == tag }.min()
    }

    /// Ends the punching for a node whose knock or hello has arrived.
    ///
    /// - Returns: whether to send hellos to `source`.
    mutating func recordArrival(of node: NodeID, from source: SocketAddress, at now: BootInstant)
        -> Bool
    {
        guard source.isDirect, expectedNode(withTag: node.bytes.prefix64, at: now) == node else {
            return false
        }
        let meeting = running.removeValue(forKey: node)
        if meeting != nil || arrivals[node] == nil {
            arrivals[node] = Arrival(
                startedAt: meeting?.startedAt ?? now, hasGuessed: meeting?.isGuessingPorts ?? false,
                sockets: (arrivals[node]?.sockets ?? []) + (meeting?.sockets ?? []),
                nextCheck: now + Self.arrivalCheckInterval)
            history.recordArrival(of: node)
        }
        guard let sources = arrivals[node]?.sources, !sources.contains(source),
            sources.count < Self.sourceLimit
        else { return false }
        arrivals[node]?.sources.append(source)
        return true
    }

    /// Closes the sockets that no datagram has arrived on, and hands the one that works to its peer.
    mutating func checkArrival(
        of node: NodeID, _ peer: PeerPaths?, _ sockets: inout ExtraSockets,
        _ context: inout PathContext
    ) {
        arrivals[node]?.nextCheck = context.now + Self.arrivalCheckInterval
        guard let arrival = arrivals[node] else { return }
        let isConnected = peer?.hasResponded(since: arrival.startedAt, acceptsRelay: false) == true
        let isOver = isConnected || context.now - arrival.startedAt >= Self.arrivalLifetime
        let paths = isOver ? [peer?.unrelayedPath].compactMap(\.self) : arrival.sources
        let used = paths.compactMap(sockets.socket(of:)).filter(arrival.sockets.contains)
        // The event that names a flow's socket can arrive after the flow's first datagram.
        guard isOver || !used.isEmpty || !paths.contains(where: \.isExtraSocket) else { return }
        for id in arrival.sockets where !used.contains(id) { sockets.close(id, &context) }
        arrivals[node]?.sockets.removeAll { !used.contains($0) }
        guard isOver else { return }
        arrivals[node] = nil
        for id in used { sockets.adopt(id, for: node, &context) }
        guard !isConnected else { return history.recordSuccess(with: node) }
        history.recordFailure(nil, with: node, hasGuessed: arrival.hasGuessed, at: context.now)
    }
}
