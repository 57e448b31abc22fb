import Cryptography
import MeshBase
import NetAddress

/// Server cookies (RFC 7873) in the format of RFC 9018 section 4: a version, three zero bytes, a
/// four-byte timestamp and an eight-byte SipHash-2-4. They prove that a client can receive at its
/// source address.
package struct ServerCookie: Sendable {
    private let secret: [UInt8]

    /// The size of the client cookie in bytes.
    static let clientSize = 8
    private static let size = 24
    /// RFC 9018 section 4.3: accept cookies up to an hour old or five minutes in the future.
    private static let maximumAge: Int32 = 3600
    private static let maximumClockSkew: Int32 = 300

    /// - Parameter secret: 16 bytes.
    package init(secret: [UInt8]) {
        self.secret = secret
    }

    /// Returns the response's COOKIE option: the client cookie from `option` and a new server
    /// cookie.
    ///
    /// - Parameter seconds: The time on a server-local clock, which need not be the wall clock.
    package func option(for option: [UInt8], of client: IPAddress, at seconds: UInt32) -> [UInt8] {
        var result = Array(option.prefix(ServerCookie.clientSize))
        result += [1, 0, 0, 0]
        for shift in [UInt32(24), 16, 8, 0] {
            result.append(UInt8(truncatingIfNeeded: seconds >> shift))
        }
        return result + sipHash24(result + client.bytes, key: secret)
    }

    /// Whether `option` contains an unexpired server cookie that this server issued to `client`.
    package func isValid(_ option: [UInt8], of client: IPAddress, at seconds: UInt32) -> Bool {
        guard option.count == ServerCookie.size else { return false }
        let made = loadUInt32(option, at: 12)
        let age = Int32(bitPattern: seconds &- made)
        guard (-ServerCookie.maximumClockSkew...ServerCookie.maximumAge).contains(age) else {
            return false
        }
        let expected = self.option(for: option, of: client, at: made)
        // Compare in constant time.
        var difference: UInt8 = 0
        for index in 0..<ServerCookie.size { difference |= expected[index] ^ option[index] }
        return difference == 0
    }
}

/// The server's cookie secrets. The secret rotates daily, and the previous one is accepted until
/// its cookies expire (RFC 7873 section 7.1).
struct CookieSecrets {
    private var current: ServerCookie
    private var previous: ServerCookie?
    private var changesAt: BootInstant

    private static let period: Duration = .seconds(86_400)

    init(at now: BootInstant, random: inout SeededGenerator) {
        current = ServerCookie(secret: random.bytes(16))
        changesAt = now + CookieSecrets.period
    }

    /// Returns the response's option, and whether `option` was valid.
    mutating func answer(
        _ option: [UInt8], of client: IPAddress, at now: BootInstant,
        random: inout SeededGenerator
    ) -> (option: [UInt8], isValid: Bool) {
        if changesAt <= now {
            previous = current
            current = ServerCookie(secret: random.bytes(16))
            changesAt = now + CookieSecrets.period
        }
        let seconds = UInt32(truncatingIfNeeded: now.nanoseconds / 1_000_000_000)
        let isValid =
            current.isValid(option, of: client, at: seconds)
            || previous?.isValid(option, of: client, at: seconds) ?? false
        return (current.option(for: option, of: client, at: seconds), isValid)
    }
}
