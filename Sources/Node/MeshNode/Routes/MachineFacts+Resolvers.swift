import DNS
import MeshBase
import NetAddress

/// A DNS server on an advertised subnet, and the domain that it serves.
package struct NetworkResolver: Hashable, Sendable {
    /// The server resolves this domain and its subdomains.
    package var suffix: DNSName
    package var server: SocketAddress

    /// Returns `nil` if `suffix` is not a valid domain name.
    package init?(suffix: String, server: SocketAddress) {
        guard let suffix = DNSName(suffix) else { return nil }
        self.suffix = suffix
        self.server = server
    }
}

extension MachineFacts {
    /// The maximum encoded size of all resolvers, which leaves room for other facts.
    package static let resolverBytes = 240

    /// The DNS servers on the machine's advertised subnets.
    ///
    ///     each    size (1) of the rest; family (1: 4 or 6), address (4 or 16), port (2),
    ///             size (1) and text of the suffix
    ///
    /// Unknown families and bytes after the suffix are skipped.
    package var networkResolvers: [NetworkResolver] {
        get {
            var reader = ByteReader((self[.networkResolvers] ?? []).prefix(Self.resolverBytes))
            var resolvers: [NetworkResolver] = []
            while reader.remaining > 0, let bytes = try? reader.readShortBytes() {
                if let resolver = NetworkResolver(fact: bytes), !resolvers.contains(resolver) {
                    resolvers.append(resolver)
                }
            }
            return resolvers
        }
        set {
            var encoded: [UInt8] = []
            for resolver in newValue {
                let fact = resolver.fact
                guard encoded.count + 1 + fact.count <= Self.resolverBytes else { continue }
                encoded += [UInt8(fact.count)] + fact
            }
            self[.networkResolvers] = encoded.isEmpty ? nil : encoded
        }
    }
}

extension NetworkResolver {
    private var family: UInt8 { server.ip.isIPv4 ? 4 : 6 }

    fileprivate var fact: [UInt8] {
        var writer = ByteWriter(capacity: 64)
        writer.write(family)
        writer.write(raw: server.ip.bytes)
        writer.write(server.port)
        writer.write(shortText: suffix.description)
        return writer.bytes
    }

    fileprivate init?(fact bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        guard let family = try? reader.readByte(), let size = [4: 4, 6: 16][family],
            let raw = try? reader.readBytes(size), let address = IPAddress(bytes: raw),
            let port = try? reader.readUInt16(), port > 0,
            let text = try? reader.readShortText()
        else { return nil }
        self.init(suffix: text, server: SocketAddress(ip: address, port: port))
    }
}
