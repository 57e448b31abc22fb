import MeshBase
import NetAddress

/// A Mainline DHT message (BEP 5): a query, a response or an error.
package struct KRPCMessage: Hashable, Sendable {
    /// Chosen by the querying node and echoed in the response.
    package var transaction: [UInt8]
    package var body: Body
    /// The client version (`v`).
    package var version: [UInt8]?
    /// The receiver's address as the sender sees it (`ip`, BEP 42).
    package var observed: SocketAddress?
    /// Set in the queries of a node that does not respond to queries (`ro`, BEP 43).
    package var isReadOnly: Bool

    package enum Body: Hashable, Sendable {
        case query(KRPCQuery)
        case response(KRPCResponse)
        case failure(KRPCFailure)
    }

    package init(
        transaction: [UInt8], body: Body, version: [UInt8]? = nil, observed: SocketAddress? = nil,
        isReadOnly: Bool = false
    ) {
        self.transaction = transaction
        self.body = body
        self.version = version
        self.observed = observed
        self.isReadOnly = isReadOnly
    }
}

package struct KRPCQuery: Hashable, Sendable {
    package var sender: KademliaID
    package var method: Method
    /// The address families of the requested nodes (BEP 32). `nil` means the family of the
    /// transport.
    package var want: [IPFamily]?

    package enum Method: Hashable, Sendable {
        case ping
        case findNode(target: KademliaID)
        case getPeers(infoHash: KademliaID)
        /// With `isImplied`, the query's source port is announced (`implied_port`). Some clients do
        /// not support this and use `port`.
        case announcePeer(infoHash: KademliaID, port: UInt16, isImplied: Bool, token: [UInt8])
        /// BEP 44. With `sequence`, only a newer value is returned.
        case get(target: KademliaID, sequence: Int64?)
        case put(StoredValue, comparing: Int64?, token: [UInt8])
        /// An unknown method with a target, handled like `find_node`.
        case unknown(target: KademliaID)
    }

    package init(sender: KademliaID, method: Method, want: [IPFamily]? = nil) {
        self.sender = sender
        self.method = method
        self.want = want
    }
}

package struct KRPCResponse: Hashable, Sendable {
    package var sender: KademliaID
    package var nodes: [NodeContact] = []
    package var token: [UInt8]?
    package var peers: [SocketAddress] = []
    /// The bencoded value of a `get`. The following fields are set if it is mutable.
    package var value: [UInt8]?
    package var key: NodeID?
    package var signature: [UInt8]?
    package var sequence: Int64?

    package init(sender: KademliaID) {
        self.sender = sender
    }
}

package struct KRPCFailure: Error, Hashable, Sendable {
    package var code: Int64
    package var text: String

    package init(code: Int64, text: String) {
        self.code = code
        self.text = text
    }

    // BEP 5 and BEP 44.
    package static let malformed = KRPCFailure(code: 203, text: "malformed query")
    package static let badToken = KRPCFailure(code: 203, text: "invalid token")
    package static let unknownMethod = KRPCFailure(code: 204, text: "unknown method")
    package static let tooBig = KRPCFailure(code: 205, text: "value is too big")
    package static let badSignature = KRPCFailure(code: 206, text: "invalid signature")
    package static let saltTooBig = KRPCFailure(code: 207, text: "salt is too big")
    package static let compareFailed = KRPCFailure(
        code: 301, text: "the stored sequence number is not the expected one")
    package static let staleSequence = KRPCFailure(
        code: 302, text: "sequence number is not newer than the stored one")
}

extension IPFamily {
    /// The family's name in the `want` argument (BEP 32).
    var wantName: String { self == .ipv4 ? "n4" : "n6" }
}

extension SocketAddress {
    package var family: IPFamily { IPFamily(ip) }
}

/// The ID and address of a DHT node.
package struct NodeContact: Hashable, Sendable {
    package var id: KademliaID
    package var address: SocketAddress

    package init(id: KademliaID, address: SocketAddress) {
        self.id = id
        self.address = address
    }
}

// MARK: - Compact forms

extension SocketAddress {
    /// 6 bytes or 18: address and port (BEP 5, BEP 32).
    package var compact: [UInt8] {
        ip.bytes + [UInt8(truncatingIfNeeded: port >> 8), UInt8(truncatingIfNeeded: port)]
    }

    package init?(compact bytes: some Collection<UInt8>) {
        guard let ip = IPAddress(bytes: bytes.dropLast(2)) else { return nil }
        let port = bytes.suffix(2).reduce(UInt16(0)) { $0 << 8 | UInt16($1) }
        self.init(ip: ip.unmapped, port: port)
    }

    /// Whether this is a valid unicast destination.
    var isUsable: Bool { port != 0 && !ip.isUnspecified && !ip.isMulticast }
}

extension NodeContact {
    package var compact: [UInt8] { id.bytes + address.compact }

    /// Parses compact node info with entries of 26 or 38 bytes. Ignores an incomplete last entry.
    static func list(_ bytes: [UInt8], family: IPFamily) -> [NodeContact] {
        let size = family == .ipv4 ? 26 : 38
        return stride(from: 0, through: bytes.count - size, by: size).compactMap { start in
            guard let id = KademliaID(bytes[start..<start + 20]),
                let address = SocketAddress(compact: bytes[start + 20..<start + size]),
                address.isUsable
            else { return nil }
            return NodeContact(id: id, address: address)
        }
    }
}
