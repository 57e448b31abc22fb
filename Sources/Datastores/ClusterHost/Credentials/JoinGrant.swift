import ClusterModel
import Cryptography
import MeshBase
import NetAddress

/// The join grant for a plain etcd, sealed to the joiner's key.
///
/// Layout: version (1), role (1), nonce (16), node (32), generation (4), the CA certificate and the
/// joiner's certificate (DER, each with a two-byte length prefix), count and IPv4 addresses of the
/// members. A server's grant continues with its member ID (8), the initial cluster (two-byte length
/// prefix) and the CA key (32).
struct JoinGrant {
    var header: GrantHeader
    var authority: [UInt8]
    var certificate: [UInt8]
    var endpoints: [IPAddress]
    var server: Server?

    struct Server {
        var memberID: UInt64
        var initialCluster: InitialCluster
        /// Secret.
        var caKey: [UInt8]
    }

    private static let version: UInt8 = 1

    /// Secret.
    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 2048)
        header.write(version: JoinGrant.version, to: &writer)
        writer.write(long: authority)
        writer.write(long: certificate)
        writer.write(grantEndpoints: endpoints)
        if let server {
            writer.write(server.memberID)
            writer.write(long: Array(server.initialCluster.text.utf8))
            writer.write(raw: server.caKey)
        }
        return writer.bytes
    }

    /// Opens a grant and checks that it is for this machine, this request and the certified
    /// cluster. The sender needs no other authentication, because only the certified CA matches the
    /// hash.
    static func open(
        _ delivery: GrantDelivery, role: DatastoreRole, with key: StaticPrivateKey
    ) throws(HostFailure) -> JoinGrant {
        let grant = try delivery.unseal(with: key) { bytes throws(DecodingFailure) in
            try JoinGrant(decoding: bytes)
        }
        guard grant.header.isFor(delivery, role: role),
            grant.header.generation == delivery.cluster.generation
        else { throw HostFailure("the join grant is for a different request") }
        guard sha256(grant.authority) == delivery.cluster.caHash else {
            throw HostFailure("the CA in the join grant does not match the certified CA")
        }
        return grant
    }
}

extension JoinGrant {
    private init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        header = try GrantHeader(from: &reader, version: JoinGrant.version)
        authority = try reader.readLongBytes()
        certificate = try reader.readLongBytes()
        endpoints = try reader.readGrantEndpoints()
        if header.role == .server {
            let memberID = try reader.readUInt64()
            let raw = try reader.readLongBytes()
            guard let cluster = InitialCluster(parsing: String(decoding: raw, as: UTF8.self))
            else { throw .field("cluster") }
            server = Server(
                memberID: memberID, initialCluster: cluster,
                caKey: try reader.readBytes(32))
        }
        try reader.finish()
    }
}
