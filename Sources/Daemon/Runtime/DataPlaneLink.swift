import AccessPolicy
import DataPlane
import LinuxIO
import MeshBase
import MeshNode

/// The control thread's side of the packet threads: their events become inputs of the node, and the
/// node's forwarding table and datagrams reach them in a safe order.
final class DataPlaneLink {
    private let plane: PacketPlane
    /// What the packet threads do not know yet.
    private var change: ForwardingChange? = .all
    /// Datagrams deferred until ``publish(from:)``, so that a session is installed before a response
    /// to it can arrive, and an entry is durable before a peer sees it.
    private var deferredSends: [NodeAction] = []
    private var relayDrops: UInt64 = 0
    /// The published filter; `nil` without an access policy.
    private(set) var filter: PacketFilter?

    init(_ plane: PacketPlane) {
        self.plane = plane
    }

    // MARK: - From the packet threads

    /// Readable while there are events.
    var descriptor: Int32 { plane.doorbell.descriptor }

    func drainEvents(into step: (NodeInput) -> Void) {
        plane.drainEvents { event in
            switch event {
            case .datagram(let bytes, let source):
                step(.datagram(bytes, from: source))
            case .controlFrame(let peer, let payload, let source):
                step(.controlFrame(payload, from: peer, on: source))
            case .sessionWanted(let peer):
                step(.sessionWanted(peer))
            case .bulkSent(let peer):
                step(.bulkSent(peer))
            case .packetSampled(let peer, let ports):
                step(.packetSampled(peer, tcpPorts: ports))
            case .sessionConfirmed(_, let index):
                step(.sessionConfirmed(localIndex: index))
            case .endpointMoved(let peer, let address):
                step(.endpointMoved(peer, to: address))
            case .denied(let denial):
                step(.denied(denial))
            }
        }
    }

    /// Whether the relay budget has caused a drop since the last call.
    func takeRelayDrops() -> Bool {
        let drops = plane.drops(.relayBudgetSpent)
        defer { relayDrops = drops }
        return drops != relayDrops
    }

    func addDrops(to status: inout NodeStatus) {
        for reason in PacketDropReason.allCases {
            let count = plane.drops(reason)
            if count > 0 { status.drops["packet \(reason)"] = count }
        }
    }

    // MARK: - To the packet threads

    func note(_ new: ForwardingChange) { change = new.merged(with: change) }

    /// Sends a datagram now, unless something must precede it.
    func send(_ action: NodeAction, awaitsDisk: Bool) {
        let mustWait = change != nil || awaitsDisk || !deferredSends.isEmpty
        if mustWait { deferredSends.append(action) } else { transmit(action) }
    }

    /// Publishes the forwarding table, then sends the deferred datagrams. Save the ledger first.
    ///
    /// - Parameter node: not modified. Passing it by value would copy it.
    func publish(from node: inout Node) -> (change: ForwardingChange?, hasNewFilter: Bool) {
        let previous = filter
        let published = change.take()
        if let published { publishForwarding(published, from: &node) }
        for held in deferredSends { transmit(held) }
        deferredSends = []
        return (published, filter !== previous)
    }

    /// A first packet waits for five changes of a tunnel, so those must not take longer with every
    /// member.
    private func publishForwarding(_ change: ForwardingChange, from node: inout Node) {
        var snapshot = ForwardingSnapshot(withoutPeers: &node, reusing: filter)
        filter = snapshot.filter
        if case .tunnels(let members) = change {
            snapshot.peers = node.forwarding(to: members)
            if plane.updateTunnels(from: snapshot) { return }
        }
        snapshot.peers = node.forwarding
        plane.publish(snapshot)
    }

    private func transmit(_ action: NodeAction) {
        switch action {
        case .send(let datagram, let target):
            plane.send(datagram: datagram, to: target)
        case .sendUnfragmented(let datagram, let target):
            plane.send(unfragmented: datagram, to: target)
        case .sendSegmented(let datagrams, let target):
            plane.send(joined: datagrams, to: target)
        case .sendWithTTL(let datagram, let target, let hops):
            plane.send(datagram: datagram, to: target, hops: hops)
        default: return
        }
    }
}

extension ForwardingSnapshot {
    /// Converts a node's relay channels, anycast routes and filter for the packet threads.
    ///
    /// - Parameter node: not modified. Passing it by value would copy it.
    init(withoutPeers node: inout Node, reusing filter: PacketFilter?) {
        var channels = node.relaying
        channels.bytesPerSecond =
            switch node.configuration.settings.relayBudget {
            case .off: 0
            case .limited(let bytesPerSecond): bytesPerSecond
            case .unlimited: nil
            }
        self.init(
            channels: channels, filter: node.packetFilter(reusing: filter),
            anycastRoutes: node.anycastRoutes)
        closedService = node.closedService
    }
}
