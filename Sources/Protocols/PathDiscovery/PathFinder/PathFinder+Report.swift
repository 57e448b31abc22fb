import MeshBase
import NetAddress

/// How a member is reached, for people.
package struct PathReport: Hashable, Sendable {
    /// Where the other end is, or the virtual address of the channel through a relay.
    package let address: SocketAddress?
    package let relay: NodeID?
    /// Set when packets go by TCP.
    package let stream: StreamKind?
    package let reason: PathReason
    package let paths: [PathView]
    /// Where the member may be, as others and itself say, and does not answer.
    package let candidates: [SocketAddress]
    /// Whether many ports are tried now.
    package let isGuessing: Bool
}

extension PathFinder {
    package func report(of node: NodeID, at now: BootInstant) -> PathReport? {
        guard let peer = peers[node] else { return nil }
        var paths = peer.views(at: now)
        for index in paths.indices { paths[index].address = remote(of: paths[index].address) }
        let stream = peer.selected.flatMap { address in
            address.isStream ? streams.kind(of: address) ?? .plain : nil
        }
        return PathReport(
            address: peer.selected.map { remote(of: $0) },
            relay: peer.selected.flatMap { relayClient.channels[$0]?.relay }, stream: stream,
            reason: peer.reason, paths: paths,
            candidates: peer.candidates.filter { !peer.isUsable($0, at: now) },
            isGuessing: guessing.peer == node)
    }

    /// The path that packets to a member take; `nil` before there is one.
    package func selectedView(of node: NodeID, at now: BootInstant) -> PathView? {
        guard let peer = peers[node], let selected = peer.selected else { return nil }
        return peer.views(at: now).first { $0.address == selected }
    }

    package func fingerprint(into fingerprint: inout Fingerprint) {
        firstContact.fingerprint(into: &fingerprint)
        for (node, peer) in peers.sorted(by: { $0.key < $1.key }) {
            fingerprint.mix(node)
            peer.fingerprint(into: &fingerprint)
        }
        messages.fingerprint(into: &fingerprint)
        twins.fingerprint(into: &fingerprint)
        ownAddresses.fingerprint(into: &fingerprint)
        punching.fingerprint(into: &fingerprint)
        extraSockets.fingerprint(into: &fingerprint)
        guessing.fingerprint(into: &fingerprint)
        relayClient.fingerprint(into: &fingerprint)
        relayServer.fingerprint(into: &fingerprint)
        streams.fingerprint(into: &fingerprint)
    }
}
