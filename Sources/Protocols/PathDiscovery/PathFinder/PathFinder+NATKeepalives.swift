import MeshBase
import NetAddress

/// The flow through this node's NAT on which it sends ``NATKeepalive``s.
struct RelayFlow {
    let relay: NodeID
    let address: SocketAddress
    let keepalive: NATKeepalive
    var nextKeepalive: BootInstant

    /// Leaves two of the five seconds in which an idle node must be reachable again.
    static let interval: Duration = .seconds(3)
}

// A NAT can lose its mappings or change its address without any sign on the inside, and no peer can
// reach this node until it sends something. It therefore sends keepalives to one relay, which responds
// only if the flow has changed.
extension PathFinder {
    /// Starts or updates the keepalives, after `node` at `location` has seen this node at `observed`.
    mutating func updateRelayFlow(
        _ observed: SocketAddress, by node: NodeID, at location: SocketAddress, now: BootInstant
    ) {
        guard (peers[node]?.capabilities ?? 0) & PathCapability.relays != 0, !location.isVirtual,
            !isLocal(location), observed.isUsableCandidate,
            !localEndpoints.local.contains(where: { $0.ip == observed.ip }),
            unrelayedAddress(of: node) == location,
            let bootNonce = wire.messages.bootNonce(of: node)
        else { return }
        if let current = relayFlow, current.relay != node, isInUse(current, at: now) {
            // Other members ask the configured peers first.
            guard configured.contains(location.routed),
                !configured.contains(current.address.routed)
            else { return }
        }
        relayFlow = RelayFlow(
            relay: node, address: location,
            keepalive: NATKeepalive(from: observed, to: bootNonce, configuration.keys),
            nextKeepalive: now + RelayFlow.interval)
    }

    private func isInUse(_ flow: RelayFlow, at now: BootInstant) -> Bool {
        guard let peer = peers[flow.relay] else { return false }
        return peer.keepAliveUntil > now && peer.unrelayedPath == flow.address
            && peer.isUsable(flow.address, at: now)
    }

    mutating func sendNATKeepalive(_ context: inout PathContext) {
        guard let flow = relayFlow, flow.nextKeepalive <= context.now else { return }
        guard isInUse(flow, at: context.now) else { return relayFlow = nil }
        relayFlow?.nextKeepalive = context.now + RelayFlow.interval
        send(flow.keepalive, to: flow.address, &context)
    }

    mutating func receive(
        _ keepalive: NATKeepalive, from source: SocketAddress, _ context: inout PathContext
    ) throws(PathDropReason) {
        if keepalive.kind == .flowChanged {
            guard let flow = relayFlow, flow.keepalive.flow == keepalive.flow else {
                throw .unexpected
            }
            return verify(flow.relay, at: context.now)
        }
        guard
            keepalive != NATKeepalive(from: source, to: configuration.bootNonce, configuration.keys)
        else { return }
        var response = keepalive
        response.kind = .flowChanged
        send(response, to: source, &context)
    }

    private mutating func send(
        _ keepalive: NATKeepalive, to address: SocketAddress, _ context: inout PathContext
    ) {
        let datagram = wire.counting(keepalive.encode(configuration.keys), as: "NAT keepalive")
        context.act(.send(datagram, to: address))
    }
}
