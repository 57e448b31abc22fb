import Cryptography
import MeshBase
import NetAddress

/// The body of a hello or a welcome, signed with the node key.
///
///     size      field
///     16        transaction ID (a welcome echoes the hello's)
///     1         protocol version
///     1         suites, one bit per packet suite
///     4         capabilities
///     8         boot nonce of the sender
///     7 or 19   the receiver's address as the sender sees it
///     2 + n     certificate
///     64        signature over the label, the mesh ID, the kind and everything above
///     each      length (2) and an admin log entry that admits the sender, which has its own signature
///     ...       zeros up to 768 bytes, so that a welcome is never larger than its hello; later
///               releases may add fields here
struct ContactMessage {
    var transaction: [UInt8]
    var suites: UInt8
    var capabilities: UInt32
    var bootNonce: UInt64
    var observed: SocketAddress
    var credential: [UInt8]
    /// Those that do not fit are not sent.
    var admissions: [[UInt8]] = []

    static let protocolVersion: UInt8 = 1
    static let transactionCount = 16
    static let paddedSize = 768
    /// Leaves room for every other field in the padded size.
    static let credentialLimit = 640

    func encode(kind: EnvelopeKind, meshID: [UInt8], key: SigningKey) -> [UInt8] {
        var writer = ByteWriter(capacity: Self.paddedSize)
        writer.write(raw: transaction)
        writer.write(Self.protocolVersion)
        writer.write(suites)
        writer.write(capabilities)
        writer.write(bootNonce)
        observed.encode(into: &writer)
        writer.write(long: credential)
        let signed = Self.signedBytes(kind: kind, meshID: meshID, fields: writer.bytes)
        writer.write(raw: key.sign(signed).bytes)
        for entry in admissions where writer.count + 2 + entry.count <= Self.paddedSize {
            writer.write(long: entry)
        }
        writer.pad(to: Self.paddedSize)
        return writer.bytes
    }

    /// Parses and verifies a message. Returns `nil` unless a certificate's holder signed it.
    static func decode(
        _ body: [UInt8], kind: EnvelopeKind, meshID: [UInt8],
        verify: ([UInt8]) -> PeerCredential?
    ) -> (message: ContactMessage, credential: PeerCredential)? {
        guard body.count == paddedSize, let (message, signature, end) = try? parse(body),
            let credential = verify(message.credential)
        else { return nil }
        let fields = Array(body[..<(end - 64)])
        let signed = signedBytes(kind: kind, meshID: meshID, fields: fields)
        guard signature.isValid(for: signed, by: credential.node) else { return nil }
        return (message, credential)
    }

    static func isWellFormed(_ body: [UInt8]) -> Bool {
        body.count == paddedSize && (try? parse(body)) != nil
    }

    private static func parse(_ body: [UInt8]) throws(DecodingFailure)
        -> (ContactMessage, Signature, Int)
    {
        var reader = ByteReader(body)
        let transaction = try reader.readBytes(transactionCount)
        guard try reader.readByte() == protocolVersion else { throw .field("protocol version") }
        let suites = try reader.readByte()
        let capabilities = try reader.readUInt32()
        let bootNonce = try reader.readUInt64()
        let observed = try SocketAddress(from: &reader)
        let credential = try reader.readLongBytes(limit: credentialLimit)
        let signature = try reader.readSignature()
        let end = reader.offset
        var message = ContactMessage(
            transaction: transaction, suites: suites, capabilities: capabilities,
            bootNonce: bootNonce, observed: observed, credential: credential)
        while let entry = try? reader.readLongBytes(), !entry.isEmpty {
            message.admissions.append(entry)
        }
        return (message, signature, end)
    }

    private static func signedBytes(kind: EnvelopeKind, meshID: [UInt8], fields: [UInt8])
        -> [UInt8]
    {
        Array("edgevpn-swift contact v1".utf8) + meshID + [kind.rawValue] + fields
    }
}

/// The fields of a verified membership certificate that path discovery needs.
package struct PeerCredential: Hashable, Sendable {
    package let node: NodeID
    package let staticKey: StaticPublicKey
    /// `false` if the certificate is authentic, but its holder is pending or revoked.
    package let isMember: Bool

    package init(node: NodeID, staticKey: StaticPublicKey, isMember: Bool = true) {
        self.isMember = isMember
        self.node = node
        self.staticKey = staticKey
    }
}
