import MeshBase

/// An IP address and port, with the interface scope for link-local IPv6.
public struct SocketAddress: Hashable, Sendable {
    package var ip: IPAddress
    package var port: UInt16
    /// The interface index that a link-local IPv6 address belongs to; 0 otherwise.
    package var scope: UInt32
    /// This machine's end of the path to the address; `nil` if it is the one that the routing table
    /// selects. Two paths to one remote address differ in it. It is neither printed nor encoded.
    package var local: LocalEnd?

    package init(ip: IPAddress, port: UInt16, scope: UInt32 = 0) {
        self.ip = ip
        self.port = port
        self.scope = scope
    }

    /// The same address without a ``local`` end, as another machine would specify it.
    package var routed: SocketAddress { via(nil) }

    /// Returns the path to the same address from `local`.
    package func via(_ local: LocalEnd?) -> SocketAddress {
        var path = self
        path.local = local
        return path
    }

    /// Each `combine` is a call into the standard library, so small fields share one.
    public func hash(into hasher: inout Hasher) {
        switch ip {
        case .v4(let bits): hasher.combine(UInt64(bits) << 16 | UInt64(port))
        case .v6(let high, let low):
            withUnsafeBytes(of: (high, low, UInt64(scope) << 16 | UInt64(port))) {
                hasher.combine(bytes: $0)
            }
        }
    }
}

/// This machine's end of a path.
package struct LocalEnd: Hashable, Comparable, Sendable {
    /// The source address.
    package var ip: IPAddress
    /// The index of the outgoing interface; 0 leaves it to the routing table.
    package var interface: UInt32

    package init(ip: IPAddress, interface: UInt32 = 0) {
        self.ip = ip
        self.interface = interface
    }

    package static func < (lhs: LocalEnd, rhs: LocalEnd) -> Bool {
        (lhs.interface, lhs.ip) < (rhs.interface, rhs.ip)
    }
}

/// By address, port, interface and local end.
extension SocketAddress: Comparable {
    public static func < (lhs: SocketAddress, rhs: SocketAddress) -> Bool {
        if lhs.ip != rhs.ip { return lhs.ip < rhs.ip }
        if (lhs.port, lhs.scope) != (rhs.port, rhs.scope) {
            return (lhs.port, lhs.scope) < (rhs.port, rhs.scope)
        }
        guard let first = lhs.local, let second = rhs.local else { return rhs.local != nil }
        return first < second
    }
}

extension SocketAddress: CustomStringConvertible {
    /// `10.0.0.1:51820`, `[fd00::1]:51820` or `[fe80::1%3]:51820`.
    public var description: String {
        if ip.isIPv4 { return "\(ip):\(port)" }
        return scope == 0 ? "[\(ip)]:\(port)" : "[\(ip)%\(scope)]:\(port)"
    }

    /// Parses a literal address with a port; host names are not resolved.
    package init?(_ text: String) {
        guard let (host, port) = splitHostPort(text) else { return nil }
        let parts = host.split(separator: "%", maxSplits: 1, omittingEmptySubsequences: false)
        guard let first = parts.first, let ip = IPAddress(String(first)) else { return nil }
        var scope: UInt32 = 0
        if parts.count == 2 {
            guard !ip.isIPv4, let index = UInt32(parts[1]) else { return nil }
            scope = index
        }
        self.init(ip: ip, port: port, scope: scope)
    }
}

/// Splits `host:port` or `[v6]:port`; `nil` when the port is missing, 0 or not a number.
package func splitHostPort(_ text: String) -> (host: String, port: UInt16)? {
    guard let colon = text.lastIndex(of: ":"),
        let port = UInt16(text[text.index(after: colon)...]), port != 0
    else { return nil }
    var host = String(text[..<colon])
    if host.hasPrefix("["), host.hasSuffix("]") {
        host = String(host.dropFirst().dropLast())
    } else if host.contains(":") {
        return nil
    }
    return host.isEmpty ? nil : (host, port)
}

extension SocketAddress {
    /// Encodes the family (4 or 6), address and port in 7 or 19 bytes. The scope is omitted.
    package func encode(into writer: inout ByteWriter) {
        writer.write(UInt8(ip.isIPv4 ? 4 : 6))
        writer.write(raw: ip.bytes)
        writer.write(port)
    }

    package init(from reader: inout ByteReader) throws(DecodingFailure) {
        let family = try reader.readByte()
        guard family == 4 || family == 6 else { throw .field("address family") }
        guard let ip = IPAddress(bytes: try reader.readBytes(family == 4 ? 4 : 16)) else {
            throw .truncated
        }
        self.init(ip: ip, port: try reader.readUInt16())
    }
}
