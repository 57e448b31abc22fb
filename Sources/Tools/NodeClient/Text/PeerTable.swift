import Glibc
import MeshNode
import Operations
import ProcessSupport

/// Formats peers as a table: one line per peer for scripts, and three on a terminal, where the
/// endpoint and the path's reason do not fit in the row.
package enum PeerTable {
    package static func text(_ peers: [PeerModel], on descriptor: Int32) -> String {
        if peers.isEmpty { return "no peers yet" }
        guard isatty(descriptor) == 1 else { return wide(peers) }
        return narrow(peers)
    }

    private static func wide(_ peers: [PeerModel]) -> String {
        let header = [
            "ID", "HOSTNAME", "IPV4", "STATE", "PATH", "RTT", "HANDSHAKE", "RX", "TX", "ENDPOINT",
            "WHY",
        ]
        let rows = peers.map { peer in
            let cells: [String?] = [
                handshake(peer), peer.rxBytes.map(byteCount), peer.txBytes.map(byteCount),
                peer.endpoint ?? peer.relay.map { "via \($0)" }, peer.pathReason,
            ]
            return summary(peer) + cells.map { $0 ?? "-" }
        }
        guard peers.contains(where: { $0.exit != nil }) else { return table(header, rows) }
        return table(header + ["EXIT"], zip(rows, peers).map { $0 + [exitFamilies($1) ?? "-"] })
    }

    private static func narrow(_ peers: [PeerModel]) -> String {
        let header = ["ID", "HOSTNAME", "IPV4", "STATE", "PATH", "RTT"]
        let lines = table(header, peers.map(summary)).split(separator: "\n")
        let rows = zip(lines.dropFirst(), peers).flatMap { line, peer in
            [String(line)] + details(peer)
        }
        return ([String(lines[0])] + rows).joined(separator: "\n")
    }

    private static func summary(_ peer: PeerModel) -> [String] {
        [
            shortID(peer.id), peer.hostname ?? "-", peer.ipv4 ?? "-", peer.state.rawValue,
            peer.via ?? peer.path?.rawValue ?? "-",
            peer.rttMs.map { "\(rounded($0, 2)) ms" } ?? "-",
        ]
    }

    /// Returns one line for the path and one for the traffic.
    private static func details(_ peer: PeerModel) -> [String] {
        let path: [String?] = [
            peer.endpoint ?? peer.relay.map { "via \($0)" }, peer.pathReason.map { "(\($0))" },
        ]
        let traffic: [String?] = [
            handshake(peer).map { "handshake \($0)" },
            peer.rxBytes.map { "received \(byteCount($0))" },
            peer.txBytes.map { "sent \(byteCount($0))" },
            exitFamilies(peer).map { "exit node for \($0)" },
        ]
        let lines = [
            path.compactMap { $0 }.joined(separator: " "),
            traffic.compactMap { $0 }.joined(separator: ", "),
        ]
        return lines.filter { !$0.isEmpty }.flatMap { line in
            "    \(line.printable)".folded(to: wrapWidth, indent: 4)
        }
    }

    private static func exitFamilies(_ peer: PeerModel) -> String? {
        peer.exit?.joined(separator: "+")
    }

    private static func handshake(_ peer: PeerModel) -> String? {
        peer.lastHandshakeSeconds.map { "\(rounded($0, 0)) s ago" }
    }
}
