import Cryptography
import HTTPAPI
import Membership
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import WireGuard

/// Lists this node's peers.
package struct ListPeers: NodeOperation {
    package static let route: Route = "GET /v1/peers"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> [PeerModel] {
        let status = await node.runtime.status()
        return status.peers.map { PeerModel($0, names: status.names) }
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

    package var id: String
    package var hostname: String?
    package var ipv4: String?
    package var ipv6: String?
    package var state: State
    package var path: Path?
    /// The underlay address in use, as `address:port`.
    package var endpoint: String?
    package var rttMs: Double?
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

    /// - Parameter names: hostnames by node ID.
    init(_ peer: MemberStatus, names: [NodeID: String]) {
        id = "\(peer.id)"
        hostname = peer.hostname
        ipv4 = peer.ipv4.map { "\($0)" }
        ipv6 = "\(peer.ipv6)"
        state = State(peer.state)
        path = peer.endpoint.map(Path.init)
        endpoint = peer.endpoint.flatMap { $0.isRelayed ? nil : "\($0)" }
        rttMs = peer.roundTrip?.inMilliseconds
        lastHandshakeSeconds = peer.sinceHandshake?.inSeconds
        rxBytes = peer.receivedBytes
        txBytes = peer.sentBytes
        suite = peer.suite.map(name)
        if peer.refusesJoined { refusesJoined = true }
        exit = peer.offeredExit?.names
        if let path = peer.path, path.address != nil { add(path, names: names) }
    }

    private mutating func add(_ path: PathReport, names: [NodeID: String]) {
        via = path.stream.map { $0 == .tls ? "tls" : "tcp" }
        relay = path.relay.map { names[$0] ?? $0.short }
        pathReason =
            path.isGuessing ? "birthday punching: probing ports" : path.reason.rawValue
        ways = path.paths.filter(\.isUsable).map {
            PathModel(
                address: $0.address.isRelayed ? "relayed" : "\($0.address)",
                rttMs: $0.roundTrip?.inMilliseconds, lost: $0.lost)
        }
        if !path.candidates.isEmpty { candidates = path.candidates.map { "\($0)" } }
        if rttMs == nil {
            rttMs = path.paths.first { $0.address == path.address }?.roundTrip?.inMilliseconds
        }
    }
}

/// A path to a peer.
package struct PathModel: Codable, Hashable, Sendable {
    /// `address:port`, or `relayed`.
    package var address: String
    package var rttMs: Double?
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
