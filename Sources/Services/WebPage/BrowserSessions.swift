import Cryptography
import MeshBase

/// What a login or a session may do.
package enum WebAccess: String, Codable, Hashable, Sendable, CaseIterable {
    case full
    case readOnly = "read-only"
}

/// The unused logins and the sessions of one listener.
///
/// Secrets are stored as hashes, so that the duration of a lookup reveals nothing about them.
package struct BrowserSessions: Sendable {
    /// Enough to set up port forwarding, or to open the URL on another device.
    package static let loginLifetime: Duration = .seconds(600)
    /// Browsers run the timers of a background tab at least once a minute.
    package static let idleLifetime: Duration = .seconds(600)
    package static let sessionLifetime: Duration = .seconds(12 * 3_600)
    /// The limit on logins, and on sessions. Each access level has its own, so that a read-only
    /// user cannot displace an administrator.
    package static let limit = 16

    private struct Grant {
        let access: WebAccess
        let end: BootInstant
        var lastUse: BootInstant

        func isValid(at now: BootInstant) -> Bool {
            now < end && now < lastUse + BrowserSessions.idleLifetime
        }
    }

    private var logins: [Bytes32: Grant] = [:]
    private var sessions: [Bytes32: Grant] = [:]

    package init() {}

    package mutating func addLogin(_ code: String, access: WebAccess, at now: BootInstant) {
        let grant = Grant(access: access, end: now + Self.loginLifetime, lastUse: now)
        Self.add(grant, for: code, to: &logins)
    }

    /// Exchanges a login for a session. Returns `nil` if the login is unknown, used or expired.
    package mutating func redeem(_ code: String, for token: String, at now: BootInstant)
        -> WebAccess?
    {
        guard let login = logins.removeValue(forKey: Self.key(code)), login.isValid(at: now) else {
            return nil
        }
        let grant = Grant(access: login.access, end: now + Self.sessionLifetime, lastUse: now)
        Self.add(grant, for: token, to: &sessions)
        return login.access
    }

    /// Records a use of a session. Returns `nil` if the session is unknown or expired.
    package mutating func use(_ token: String, at now: BootInstant) -> WebAccess? {
        let key = Self.key(token)
        guard let session = sessions[key], session.isValid(at: now) else { return nil }
        sessions[key]?.lastUse = now
        return session.access
    }

    package mutating func endSession(_ token: String) {
        sessions[Self.key(token)] = nil
    }

    /// Whether any login or session is still valid.
    package func isInUse(at now: BootInstant) -> Bool {
        [logins, sessions].contains { $0.values.contains { $0.isValid(at: now) } }
    }

    /// At the limit, replaces the least recently used grant of the same access level.
    private static func add(_ grant: Grant, for secret: String, to grants: inout [Bytes32: Grant]) {
        grants = grants.filter { $0.value.isValid(at: grant.lastUse) }
        let others = grants.filter { $0.value.access == grant.access }
        if others.count >= limit,
            let oldest = others.min(by: { $0.value.lastUse < $1.value.lastUse })
        {
            grants[oldest.key] = nil
        }
        grants[key(secret)] = grant
    }

    private static func key(_ secret: String) -> Bytes32 { sha256(Array(secret.utf8)) }
}
