import ClusterModel
import Cryptography
import MeshBase
import NetAddress

/// The join grant for a datastore with a ``TokenDriver``, sealed to the joiner's key.
///
/// Layout: version (1) = 3, role (1), nonce (16), node (32), generation (4), CA hash (32), count
/// and IPv4 addresses of ready servers, and a secret with a two-byte length prefix. The driver
/// defines the secret; for K3s it is ``K3sSecrets``.
struct DatastoreGrant {
    var header: GrantHeader
    var caHash: Bytes32
    var endpoints: [IPAddress]
    /// Opaque outside the driver.
    var secret: [UInt8]
    /// Follows the secret, and only if the joiner has set ``JoinRequest/acceptsNodeName``.
    var nodeName: String?

    private static let version: UInt8 = 3
    /// In bytes. A k0s join token has about 2,000, and a grant is sent in at most eight fragments.
    static let secretLimit = 4096

    /// Secret.
    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 256 + secret.count)
        header.write(version: DatastoreGrant.version, to: &writer)
        writer.write(caHash)
        writer.write(grantEndpoints: endpoints)
        writer.write(long: secret)
        if let nodeName { writer.write(shortText: nodeName, limit: 253) }
        return writer.bytes
    }

    /// Opens a grant and checks that it is for this machine, this request and the certified
    /// cluster.
    static func open(
        _ delivery: GrantDelivery, role: DatastoreRole, with key: StaticPrivateKey
    ) throws(HostFailure) -> DatastoreGrant {
        let grant = try delivery.unseal(with: key) { bytes throws(DecodingFailure) in
            var reader = ByteReader(bytes)
            var grant = DatastoreGrant(
                header: try GrantHeader(from: &reader, version: version),
                caHash: try reader.readBytes32(), endpoints: try reader.readGrantEndpoints(),
                secret: try reader.readLongBytes(limit: secretLimit))
            if reader.remaining > 0 { grant.nodeName = try reader.readShortText() }
            guard grant.nodeName.map({ !$0.isEmpty && isSafeName($0) }) ?? true else {
                throw .field("name")
            }
            try reader.finish()
            return grant
        }
        guard grant.header.isFor(delivery, role: role) else {
            throw HostFailure("the join grant is for a different request")
        }
        guard grant.header.generation == delivery.cluster.generation,
            grant.caHash == delivery.cluster.caHash
        else {
            throw HostFailure("the join grant is not for the certified cluster")
        }
        guard !grant.endpoints.isEmpty else { throw HostFailure("the join grant lists no server") }
        return grant
    }
}

/// The fields with which a ``DatastoreGrant`` and a ``JoinGrant`` start, after their version.
struct GrantHeader {
    let role: DatastoreRole
    /// The nonce of the join request.
    private let nonce: [UInt8]
    private let node: NodeID
    let generation: UInt32

    init(_ admission: Admission, role: DatastoreRole) {
        self.role = role
        nonce = admission.nonce
        node = admission.joiner.node
        generation = admission.cluster.generation
    }

    init(from reader: inout ByteReader, version: UInt8) throws(DecodingFailure) {
        guard try reader.readByte() == version else { throw .field("version") }
        let role: DatastoreRole = try reader.readCase("role")
        self.role = role
        nonce = try reader.readBytes(JoinMessage.nonceCount)
        node = try reader.readNodeID()
        generation = try reader.readUInt32()
    }

    func write(version: UInt8, to writer: inout ByteWriter) {
        writer.write(version)
        writer.write(role.rawValue)
        writer.write(raw: nonce)
        writer.write(node)
        writer.write(generation)
    }

    /// Whether the grant is for this machine and this request. The caller checks the cluster.
    func isFor(_ delivery: GrantDelivery, role: DatastoreRole) -> Bool {
        self.role == role && nonce == delivery.nonce && node == delivery.identity.node
    }
}

extension ByteWriter {
    mutating func write(grantEndpoints endpoints: [IPAddress]) {
        write(UInt8(endpoints.count))
        for endpoint in endpoints { write(raw: endpoint.bytes) }
    }
}

extension ByteReader {
    mutating func readGrantEndpoints() throws(DecodingFailure) -> [IPAddress] {
        let count = Int(try readByte())
        guard count <= EtcdPlan.memberLimit else { throw .field("endpoints") }
        var endpoints: [IPAddress] = []
        for _ in 0..<count { endpoints.append(.v4(try readUInt32())) }
        return endpoints
    }
}

extension GrantDelivery {
    /// Decrypts and decodes the grant, and zeroes the plaintext.
    func unseal<Grant>(
        with key: StaticPrivateKey, _ decode: ([UInt8]) throws(DecodingFailure) -> Grant
    ) throws(HostFailure) -> Grant {
        guard var bytes = SealedBox.open(sealed, with: key) else {
            throw HostFailure("the join grant is not encrypted for this machine")
        }
        defer { zeroize(&bytes) }
        do throws(DecodingFailure) {
            return try decode(bytes)
        } catch {
            throw HostFailure("the join grant is malformed")
        }
    }
}
