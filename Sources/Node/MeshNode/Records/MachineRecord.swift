import MeshBase
import NetAddress

/// How much depends on a claimed IPv4 address. The higher priority wins, and hash order only breaks
/// ties, because an address in a datastore's certificates cannot change.
package enum ClaimPriority: UInt8, Comparable, Sendable {
    /// Nothing depends on the address yet.
    case requested = 1
    /// A server was asked to admit the machine under this address.
    case promised = 2
    /// A datastore on the machine uses it.
    case used = 3

    package static func < (first: ClaimPriority, second: ClaimPriority) -> Bool {
        first.rawValue < second.rawValue
    }
}

/// The record that a machine publishes about itself, in ledger bucket `machines` under key `self`.
///
///     size   field
///     1      layout version, 1
///     1 + n  hostname
///     1      0 = no IPv4 claim, else the priority of the claim that follows
///     4      the claimed IPv4 address
///     1      count of addresses, at most 8
///     7, 19  each address and port at which the machine may be reached
///
/// Trailing fields from later releases are skipped. New fields belong in ``MachineFacts``.
package struct MachineRecord: Hashable, Sendable {
    package var hostname: String
    package var ipv4: IPAddress?
    /// The priority of the claim. Meaningless if `ipv4` is `nil`.
    package var priority: ClaimPriority
    package var endpoints: [SocketAddress]

    package static let bucket = "machines"
    package static let key = "self"
    /// A machine with more addresses announces the first ones.
    package static let endpointLimit = 8
    private static let layoutVersion: UInt8 = 1

    package init(
        hostname: String, ipv4: IPAddress?, priority: ClaimPriority, endpoints: [SocketAddress]
    ) {
        self.hostname = hostname
        self.ipv4 = ipv4
        self.priority = ipv4 == nil ? .requested : priority
        self.endpoints = Array(endpoints.prefix(Self.endpointLimit))
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 128)
        writer.write(Self.layoutVersion)
        writer.write(shortText: hostname)
        writer.write(ipv4 == nil ? 0 : priority.rawValue)
        if let ipv4 { writer.write(raw: ipv4.bytes) }
        writer.write(UInt8(endpoints.count))
        for endpoint in endpoints { endpoint.encode(into: &writer) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        // Later layouts only append fields.
        guard try reader.readByte() >= Self.layoutVersion else { throw .field("layout version") }
        hostname = try reader.readShortText()
        guard Self.isValidHostname(hostname) else { throw .field("hostname") }
        let claim = try reader.readByte()
        ipv4 = claim == 0 ? nil : IPAddress(bytes: try reader.readBytes(4))
        // Treat an unknown priority from a later release as the highest known one.
        priority = claim == 0 ? .requested : ClaimPriority(rawValue: claim) ?? .used
        let count = min(Int(try reader.readByte()), Self.endpointLimit)
        endpoints = []
        while endpoints.count < count {
            do throws(DecodingFailure) {
                endpoints.append(try SocketAddress(from: &reader))
            } catch .truncated {
                throw .truncated
            } catch {
                // An unknown address family has an unknown length, so stop parsing.
                break
            }
        }
    }

    /// One DNS label: letters, digits and inner hyphens, 1...63 bytes (RFC 1123 section 2.1).
    package static func isValidHostname(_ name: String) -> Bool {
        let bytes = Array(name.utf8)
        let isLetterOrDigit = { (byte: UInt8) in
            (48...57).contains(byte) || (65...90).contains(byte) || (97...122).contains(byte)
        }
        guard (1...63).contains(bytes.count), let first = bytes.first, let last = bytes.last else {
            return false
        }
        return isLetterOrDigit(first) && isLetterOrDigit(last)
            && bytes.allSatisfy { isLetterOrDigit($0) || $0 == UInt8(ascii: "-") }
    }
}
