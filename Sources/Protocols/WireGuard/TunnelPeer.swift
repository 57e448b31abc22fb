import Cryptography
import MeshBase
import NetAddress

/// A session and its handshake metadata.
struct EstablishedSession: Sendable {
    let session: TransportSession
    let localIndex: UInt32
    let createdAt: BootInstant
    let isInitiator: Bool
    /// When the initiator rekeys the session if it is in use: REKEY_AFTER_TIME plus jitter.
    let rekeyAt: BootInstant

    var expiresAt: BootInstant { createdAt + WireGuardSpecification.rejectAfterTime }
}

/// The per-peer state of a ``TunnelDevice``.
struct TunnelPeer: Sendable {
    var configuration: TunnelPeerConfiguration
    /// Saves each handshake one multiplication; see ``staticShared(with:)``.
    var cachedStaticShared: SecretBytes?
    var endpoint: SocketAddress?
    var cookies = CookieJar()

    /// The greatest timestamp accepted from the peer, and when it was received.
    var greatestTimestamp: TAI64N?
    var lastInitiationReceived: BootInstant?

    /// Our initiation that awaits a response.
    var pending: PendingInitiation?
    var attempt: Attempt?
    var lastInitiationSent: BootInstant?
    var lastHandshake: BootInstant?

    /// The session that we send with.
    var current: EstablishedSession?
    /// A session created as responder. It becomes current once the peer uses it.
    var next: EstablishedSession?
    /// The source of the initiation for ``next``. It becomes the endpoint when that session is
    /// confirmed.
    var nextEndpoint: SocketAddress?
    /// Previous sessions that can still receive, newest first. WireGuard keeps one. We keep two,
    /// because after simultaneous initiations the ends send on different sessions, and each needs
    /// both the peer's session and the previous one.
    var retired: [EstablishedSession] = []
    static let maximumRetired = 2

    var timers = PeerTimers()
    /// When to poll the session counters next. `nil` if there are no sessions.
    var pollAt: BootInstant?

    struct PendingInitiation: Sendable {
        let localIndex: UInt32
        let suite: PacketSuite
        let handshake: InitiatorHandshake
    }

    /// A handshake that is repeated until it succeeds or REKEY_ATTEMPT_TIME has passed.
    struct Attempt: Sendable {
        let startedAt: BootInstant
        var nextSend: BootInstant
        /// The number of initiations sent.
        var sent = 0
        /// The path is known to work, so a lost message is more likely than a dead peer.
        var usesFastRetransmit = false

        /// The delay from the latest initiation to the next.
        var pause: Duration {
            guard usesFastRetransmit,
                (1...HandshakePolicy.fastRetransmitDelays.count).contains(sent)
            else {
                return WireGuardSpecification.rekeyTimeout
            }
            return HandshakePolicy.fastRetransmitDelays[sent - 1]
        }
    }

    /// Every session that packets may arrive on, the sending one first.
    var sessions: [EstablishedSession] {
        [current, next].compactMap { $0 } + retired
    }

    var suite: PacketSuite { configuration.suite }

    var authenticator: MessageAuthenticator {
        MessageAuthenticator(receiver: configuration.publicKey)
    }

    /// Returns X25519 of both static keys, or `nil` if the peer's key is a low-order point.
    mutating func staticShared(with privateKey: StaticPrivateKey) -> SecretBytes? {
        cachedStaticShared =
            cachedStaticShared ?? privateKey.sharedSecret(with: configuration.publicKey)
        return cachedStaticShared
    }
}
