import Cryptography
import MeshBase
import NetAddress

/// The configuration of a WireGuard peer.
package struct TunnelPeerConfiguration: Sendable {
    package var publicKey: StaticPublicKey
    /// Mixed into the handshake; both ends must hold the same, or both none.
    package var presharedKey: SecretBytes?
    /// The peer's initial endpoint. `nil` keeps the current one.
    package var endpoint: SocketAddress?
    /// If set, the tunnel is always kept up, and a keepalive is sent after this much idle time.
    package var persistentKeepalive: Duration?
    /// The packet suite for all sessions with this peer. Handshakes for the other suite are
    /// rejected.
    package var suite: PacketSuite

    package init(
        publicKey: StaticPublicKey, presharedKey: SecretBytes? = nil,
        endpoint: SocketAddress? = nil, persistentKeepalive: Duration? = nil,
        suite: PacketSuite = .chaCha20Poly1305
    ) {
        self.publicKey = publicKey
        self.presharedKey = presharedKey
        self.endpoint = endpoint
        self.persistentKeepalive = persistentKeepalive
        self.suite = suite
    }
}

/// An action requested by a ``TunnelDevice``, to be performed in order.
package enum TunnelAction: Sendable {
    /// Persist this timestamp before performing any later action. Pass it as `lastTimestamp` after
    /// a restart.
    case reserveTimestamp(TAI64N)
    case send(datagram: [UInt8], to: SocketAddress)
    /// Packets may arrive on this session from now on.
    case installSession(StaticPublicKey, TransportSession)
    /// Send with this session from now on, starting with the queued packets.
    case useSession(StaticPublicKey, TransportSession)
    case removeSession(StaticPublicKey, localIndex: UInt32)
    /// A handshake confirmed this endpoint for the peer.
    case endpointChanged(StaticPublicKey, SocketAddress)
    /// No response within REKEY_ATTEMPT_TIME. Drop the queued packets. Later traffic can start a
    /// new attempt.
    case unreachable(StaticPublicKey)
    case dropped(HandshakeDropReason)
}

package typealias TunnelContext = CoreContext<Now, TunnelAction>

/// Why a handshake datagram was dropped. The only reply ever sent to one is a cookie reply.
package enum HandshakeDropReason: Hashable, Sendable, CaseIterable {
    /// The type, length or reserved bytes are invalid.
    case malformed
    /// The sender does not know our public key.
    case wrongMAC1
    /// Under load and without a valid cookie; a cookie was sent.
    case cookieRequired
    /// Under load, and the source exceeded its rate limit.
    case rateLimited
    /// Addressed to another key, tampered with, or made with a different preshared key.
    case notAuthentic
    /// Well-formed, but the static key is not a configured peer.
    case unknownPeer
    /// The timestamp is not newer than the last one accepted from this peer.
    case replayed
    /// Too soon after the peer's previous initiation.
    case tooFrequent
    /// The receiver index matches no pending handshake.
    case unknownIndex
    /// The peer is configured for the other packet suite.
    case wrongSuite
}

/// A peer's tunnel status, for display and path selection.
package struct TunnelStatus: Hashable, Sendable {
    /// When the latest handshake completed.
    package var lastHandshake: BootInstant?
    package var endpoint: SocketAddress?
    package var suite: PacketSuite
    /// Whether packets can be sent right now.
    package var hasSession: Bool
}
