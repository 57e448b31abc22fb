import MeshBase
import NetAddress

/// A summary of the paths to a member, for status output.
package struct PathReport: Hashable, Sendable {
    /// The peer's address, or the virtual address of a relay channel.
    package let address: SocketAddress?
    package let relay: NodeID?
    /// Set if the path uses TCP.
    package let stream: StreamKind?
    package let reason: PathReason
    package let paths: [PathSnapshot]
    /// Advertised addresses of the member that do not respond.
    package let candidates: [SocketAddress]
    /// Whether port guessing is in progress.
    package let isGuessing: Bool
}

extension PathFinder {
    package func report(of node: NodeID, at now: BootInstant) -> PathReport? {
        guard let peer = peers[node] else { return nil }
        var paths = peer.snapshots(at: now)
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

    /// Returns the selected path to a member, or `nil` if there is none yet.
    package func selectedSnapshot(of node: NodeID, at now: BootInstant) -> PathSnapshot? {
        guard let peer = peers[node], let selected = peer.selected else { return nil }
        return peer.snapshots(at: now).first { $0.address == selected }
    }

    package func fingerprint(into fingerprint: inout Fingerprint) {
        firstContact.fingerprint(into: &fingerprint)
        for (node, peer) in peers.sorted(by: { $0.key < $1.key }) {
            fingerprint.mix(node)
            peer.fingerprint(into: &fingerprint)
        }
        messages.fingerprint(into: &fingerprint)
        twins.fingerprint(into: &fingerprint)
        localEndpoints.fingerprint(into: &fingerprint)
        punching.fingerprint(into: &fingerprint)
        extraSockets.fingerprint(into: &fingerprint)
        guessing.fingerprint(into: &fingerprint)
        relayClient.fingerprint(into: &fingerprint)
        relayServer.fingerprint(into: &fingerprint)
        streams.fingerprint(into: &fingerprint)
    }
}
