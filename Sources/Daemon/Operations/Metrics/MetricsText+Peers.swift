extension MetricsText {
    /// Every node reports on its peers, so without a limit the series of a mesh grow quadratically.
    private static let peerLimit = 100

    mutating func addPeers(_ status: StatusModel) {
        begin("edgevpn_peers", .gauge, "Known peers, by state.")
        for state in PeerModel.State.allCases {
            add(
                status.peers.count { $0.state == state && $0.visitor == nil },
                ["state": state.rawValue])
        }
        let peers = Self.reportedPeers(status)
        begin("edgevpn_peers_omitted", .gauge, "Peers that have no series of their own.")
        add(status.peers.count - peers.count)
        begin("edgevpn_peer_state", .gauge, "1 for the state that the peer is in.")
        for peer in peers { add(1, ["peer": peer.displayName, "state": peer.state.rawValue]) }

        func family<Value: Numeric & CustomStringConvertible>(
            _ name: String, _ kind: Kind, _ help: String, _ value: (PeerModel) -> Value?
        ) {
            begin("edgevpn_peer_\(name)", kind, help)
            for peer in peers { add(value(peer), ["peer": peer.displayName]) }
        }
        family("up", .gauge, "1 if the peer is alive or suspect, and its path is idle or works.") {
            $0.isOnline && $0.pathState != .probing ? 1 : 0
        }
        family("last_seen_age_seconds", .gauge, "Time since a packet arrived from the peer.") {
            $0.lastSeenSeconds
        }
        family("handshake_age_seconds", .gauge, "Time since the last handshake with the peer.") {
            $0.lastHandshakeSeconds
        }
        // A scraper treats every sample as current, so an idle path has none.
        family("rtt_seconds", .gauge, "The newest round trip on the active path.") { peer in
            peer.pathState == .active ? peer.rttMs.map { $0 / 1_000 } : nil
        }
        family("loss_ratio", .gauge, "The fraction of the path's last 16 probes that were lost.") {
            $0.lossRatio
        }
        family("relayed", .gauge, "1 if the active path goes through a relay.") { peer -> Int? in
            peer.pathState == .active ? (peer.path == .relay ? 1 : 0) : nil
        }
        family("received_bytes_total", .counter, "Tunnel bytes received from the peer.") {
            $0.rxBytes
        }
        family("sent_bytes_total", .counter, "Tunnel bytes sent to the peer.") { $0.txBytes }
    }

    /// Prefers the cluster's servers, then peers that have exchanged traffic. Machines that left
    /// are omitted unless they are servers, because short-lived ones would displace the others.
    private static func reportedPeers(_ status: StatusModel) -> [PeerModel] {
        let servers = Set(status.cluster.members ?? [])
        let rank = { (peer: PeerModel) in
            (servers.contains(peer.id) ? 0 : (peer.rxBytes ?? 0) > 0 ? 1 : 2, peer.id)
        }
        // Short IDs can collide, and a series must not appear twice.
        var names: Set<String> = []
        let candidates = status.peers.filter { $0.state != .left || servers.contains($0.id) }.filter
        { $0.visitor == nil }
        .sorted { rank($0) < rank($1) }.filter { names.insert($0.displayName).inserted }
        return Array(candidates.prefix(peerLimit))
    }
}
