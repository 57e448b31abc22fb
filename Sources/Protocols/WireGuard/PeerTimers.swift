import Cryptography
import MeshBase

/// The combined activity of all sessions with one peer.
///
/// After simultaneous initiations, the two ends send on different sessions, so no single session
/// shows both directions.
struct PeerActivity: Sendable {
    var lastDataSent: BootInstant?
    var lastSent: BootInstant?
    var lastDataReceived: BootInstant?
    var lastReceived: BootInstant?

    init(_ sessions: [EstablishedSession]) {
        for established in sessions {
            let activity = established.session.activity
            lastDataSent = later(lastDataSent, activity.lastDataSent)
            lastSent = later(lastSent, activity.lastSent)
            lastDataReceived = later(lastDataReceived, activity.lastDataReceived)
            lastReceived = later(lastReceived, activity.lastReceived)
        }
    }
}

/// The packet-driven timers of "WireGuard" section 6, evaluated by polling.
///
/// Each timer records the packet that armed it, and a later packet in the other direction disarms
/// it. The result is the same as with per-packet events, except that a timer may fire one poll
/// late.
struct PeerTimers: Sendable {
    /// When data was received with nothing sent since (section 6.5, passive keepalive).
    private(set) var keepaliveOwedSince: BootInstant?
    /// When data was sent with nothing received since (section 6.2).
    private(set) var replyAwaitedSince: BootInstant?
    /// Data sent up to this time has already triggered a handshake.
    private var replyHandledUpTo: BootInstant?
    /// When to check whether a persistent keepalive is needed. `nil` if disabled.
    var persistentDue: BootInstant?
    /// These outlive the sessions, because the session of one direction can expire first.
    private var sent = BootInstant.zero
    private var received = BootInstant.zero

    /// Arms and disarms the timers according to `activity`.
    mutating func observe(_ activity: PeerActivity) {
        sent = max(sent, activity.lastSent ?? .zero)
        if let owed = keepaliveOwedSince, sent >= owed { keepaliveOwedSince = nil }
        if keepaliveOwedSince == nil, let data = activity.lastDataReceived, data > sent {
            keepaliveOwedSince = data
        }
        received = max(received, activity.lastReceived ?? .zero)
        if let awaited = replyAwaitedSince, received >= awaited { replyAwaitedSince = nil }
        if replyAwaitedSince == nil, let data = activity.lastDataSent, data > received,
            data > replyHandledUpTo ?? .zero
        {
            replyAwaitedSince = data
        }
    }

    var keepaliveDue: BootInstant? {
        keepaliveOwedSince.map { $0 + WireGuardSpecification.keepaliveTimeout }
    }

    var newHandshakeDue: BootInstant? {
        replyAwaitedSince.map { $0 + PeerTimers.newHandshakeTimeout }
    }

    mutating func keepaliveSent() {
        keepaliveOwedSince = nil
    }

    mutating func handshakeBegan(lastDataSent: BootInstant?) {
        replyAwaitedSince = nil
        replyHandledUpTo = lastDataSent
    }

    static let newHandshakeTimeout =
        WireGuardSpecification.keepaliveTimeout + WireGuardSpecification.rekeyTimeout
}

extension EstablishedSession {
    /// Whether the session needs a rekey: by message count on either side, or by age on the
    /// initiator (section 6.2). Receiving triggers it shortly before REJECT_AFTER_TIME, so that a
    /// one-way flow is not interrupted.
    var wantsRekey: Bool {
        let activity = session.activity
        let messages =
            session.suite == .aes256GCM
            ? HandshakePolicy.rekeyAfterMessagesAES : WireGuardSpecification.rekeyAfterMessages
        if activity.messagesSent > messages { return true }
        guard isInitiator else { return false }
        if let sent = activity.lastSent, sent >= rekeyAt { return true }
        let receiveLimit =
            expiresAt - WireGuardSpecification.keepaliveTimeout
            - WireGuardSpecification.rekeyTimeout
        if let received = activity.lastReceived, received >= receiveLimit { return true }
        return false
    }
}
