import Cryptography
import HTTPAPI
import Membership
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import ProcessSupport
import WireGuard

/// Lists this node's peers.
package struct ListPeers: NodeOperation {
    package static let route: Route = "GET /v1/peers"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> [PeerModel] {
        let status = await node.runtime.status()
        return status.peers.map { PeerModel($0, in: status) }
    }
}

/// A peer's status.
package struct PeerModel: Codable, Hashable, Sendable {
    /// The peer's liveness, as seen by this node.
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The peer's certificate is known, but it has never responded.
        case known
        case alive
        case suspect
        case dead
        /// The peer shut down gracefully.
        case left
    }

    /// Whether traffic to the peer is direct or relayed.
    package enum Path: String, Codable, Hashable, Sendable, CaseIterable {
        case direct
        case relay
    }

    /// Whether the path in `path` is known to work.
    package enum PathState: String, Codable, Hashable, Sendable, CaseIterable {
        /// The path responds to probes.
        case active
        /// No path is needed, so none is probed. `path` is the last one used, if any.
        case idle
        /// The path or the tunnel on it does not respond, and the node is looking for another.
        case probing
    }

    package var id: String
    package var hostname: String?
    package var ipv4: String?
    package var ipv6: String?
    package var state: State
    /// Seconds since this node last received a packet from the peer; absent if it has received none
    /// since it started.
    package var lastSeenSeconds: Double?
    /// Seconds since `state` changed.
    package var stateAgeSeconds: Double?
    /// Absent, like every other field about the path, if the peer is dead or has left.
    package var path: Path?
    package var pathState: PathState?
    /// True if packets that are sent through the tunnel get no response.
    package var tunnelFailed: Bool?
    /// True if direct paths are not used, because one responded to probes but dropped the tunnel.
    package var udpFiltered: Bool?
    /// True if traffic has left a direct path across the Internet five times in five minutes.
    package var udpUnstable: Bool?
    /// `vpn` or `uplink` if the path leads through another VPN or a standby uplink.
    package var detour: String?
    /// The underlay address in use, as `address:port`.
    package var endpoint: String?
    /// The newest round trip measured on the path in use, and the seconds since then.
    package var rttMs: Double?
    package var rttAgeSeconds: Double?
    /// The fraction of the last 16 probes of that path that were lost, from 0 to 1.
    package var lossRatio: Double?
    /// Seconds since the newest handshake was completed.
    package var lastHandshakeSeconds: Double?
    package var rxBytes: UInt64?
    package var txBytes: UInt64?
    /// The relay in use, by hostname or id.
    package var relay: String?
    /// `tcp` or `tls` if the network blocks UDP.
    package var via: String?
    /// A human-readable reason for the choice of path.
    package var pathReason: String?
    /// All working paths.
    package var ways: [PathModel]?
    /// Candidate endpoints that do not respond, as `address:port`.
    package var candidates: [String]?
    /// The packet cipher, such as `chacha20-poly1305`.
    package var suite: String?
    /// True if datagrams are sent individually because segmented sends (UDP_SEGMENT) did not
    /// arrive.
    package var refusesJoined: Bool?
    /// The families that the peer forwards as an exit node: `IPv4` and `IPv6`. Absent if it is not
    /// an exit node.
    package var exit: [String]?
    /// True if the peer is normally offline.
    package var visitor: Bool?

    /// Whether the peer is alive or suspect.
    package var isOnline: Bool { state == .alive || state == .suspect }

    package var isAway: Bool { visitor == true && !isOnline }

    /// Whether the peer is alive, and nothing shows that packets would not reach it.
    package var isReachable: Bool { state == .alive && pathState != .probing }

    /// The hostname, or the short ID while the hostname is unknown.
    package var displayName: String { hostname ?? shortID(id) }

    /// The round trip with its age, such as `0.42 ms (12 s ago)`; `nil` for an offline peer.
    package var roundTripText: String? {
        guard isOnline, let rttMs, let rttAgeSeconds else { return nil }
        let age = "\(timeSpan(rttAgeSeconds)) ago"
        return "\(rounded(rttMs, rttMs < 1 ? 2 : rttMs < 10 ? 1 : 0)) ms (\(age))"
    }

    init(_ peer: MemberStatus, in status: NodeStatus) {
        id = "\(peer.id)"
        hostname = peer.hostname
        ipv4 = peer.ipv4.map { "\($0)" }
        ipv6 = "\(peer.ipv6)"
        state = State(peer.state)
        stateAgeSeconds = max(0, (status.takenAt - peer.stateChangedAt).inSeconds)
        lastSeenSeconds = peer.lastSeen.map { max(0, (status.takenAt - $0).inSeconds) }
        lastHandshakeSeconds = peer.sinceHandshake?.inSeconds
        rxBytes = peer.receivedBytes
        txBytes = peer.sentBytes
        suite = peer.suite.map(name)
        exit = peer.offeredExit?.names
        if peer.isVisitor { visitor = true }
        // The node remembers a departed peer's path only to try it first if the peer returns.
        guard state != .dead, state != .left else { return }
        path = peer.endpoint.map(Path.init)
        endpoint = peer.endpoint.flatMap { $0.isRelayed ? nil : "\($0)" }
        if peer.link == .failed { tunnelFailed = true }
        if peer.refusesJoined { refusesJoined = true }
        pathState =
            switch peer.path?.condition {
            case _ where peer.link == .failed: .probing
            case _ where peer.link == .waiting && peer.receivedBytes == 0: .probing
            case .active: .active
            case .probing: .probing
            case .idle, nil: .idle
            }
        if let path = peer.path, path.address != nil { add(path, in: status) }
    }

    private mutating func add(_ path: PathReport, in status: NodeStatus) {
        let age = { (sample: RoundTripSample) in (status.takenAt - sample.measuredAt).inSeconds }
        via = path.stream.map { $0 == .tls ? "tls" : "tcp" }
        relay = path.relay.map { status.names[$0] ?? $0.short }
        pathReason =
            path.isGuessing ? "birthday punching: probing ports" : path.reason.rawValue
        ways = path.paths.filter(\.isUsable).map {
            PathModel(
                address: $0.address.isRelayed ? "relayed" : "\($0.address)",
                rttMs: $0.lastSample?.value.inMilliseconds, rttAgeSeconds: $0.lastSample.map(age),
                lost: $0.lost)
        }
        if !path.candidates.isEmpty { candidates = path.candidates.map { "\($0)" } }
        if path.isUDPFiltered { udpFiltered = true }
        if path.isUDPUnstable { udpUnstable = true }
        detour = path.paths.first { $0.address == path.address }?.detour?.rawValue
        // Probes that pass while the tunnel's packets do not would report no loss.
        if pathState != .idle, tunnelFailed == nil { lossRatio = path.loss }
        guard pathState != .probing else { return }
        rttMs = path.sample?.value.inMilliseconds
        rttAgeSeconds = path.sample.map(age)
    }
}

/// Formats seconds in the largest unit that leaves a count of at least two, such as `90 s` or `3 h`.
package func timeSpan(_ seconds: Double) -> String {
    let units: [(name: String, size: Double)] = [("days", 86_400), ("h", 3_600), ("min", 60)]
    let unit = units.first { seconds >= 2 * $0.size } ?? ("s", 1)
    return "\(Int(exactly: (seconds / unit.size).rounded(.down)) ?? 0) \(unit.name)"
}

/// A path to a peer.
package struct PathModel: Codable, Hashable, Sendable {
    /// `address:port`, or `relayed`.
    package var address: String
    /// The newest round trip, and the seconds since it was measured.
    package var rttMs: Double?
    package var rttAgeSeconds: Double?
    /// How many of the last 16 probes were lost.
    package var lost: Int
}

extension PeerModel.State {
    init(_ state: MemberState) {
        self =
            switch state {
            case .unknown: .known
            case .alive: .alive
            case .suspect: .suspect
            case .dead: .dead
            case .left: .left
            }
    }
}

extension PeerModel.Path {
    init(_ endpoint: SocketAddress) { self = endpoint.isRelayed ? .relay : .direct }
}

extension Duration {
    var inMilliseconds: Double { inSeconds * 1_000 }
}

func name(_ suite: PacketSuite) -> String {
    switch suite {
    case .chaCha20Poly1305: "chacha20-poly1305"
    case .aes256GCM: "aes-256-gcm"
    }
}
