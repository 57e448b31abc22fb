import MeshBase

/// The join protocol between coordinators. Every message fits in one control frame.
///
///     request   joiner -> server   retransmitted with the same nonce until there is a response
///     part      server -> joiner   a fragment of the sealed grant; each request resends all
///     wait      server -> joiner   retry later
///     refusal   server -> joiner   request rejected
///     confirm   server -> joiner   a member has the joiner's name; confirm that it is lost
///     leave     leaver -> server   removal request; retransmitted until there is a response
///     left      server -> leaver   removal complete
///     handOver  node -> server     take the leadership from these nodes; retransmitted
///     handedOver  server -> node   the attempt is over
///     secret    server -> server   the rotated server secret, sealed to the recipient
///     changeRole  server -> node   rejoin in this role, for `cluster move`; retransmitted
///
/// Layout: version (1), type (1), nonce (16), then the type's fields. Trailing fields from later
/// releases are ignored.
package enum JoinMessage: Hashable, Sendable {
    case request(JoinRequest)
    case part(GrantPart)
    case wait(nonce: [UInt8], PostponeReason)
    case refusal(nonce: [UInt8], JoinRejectionReason)
    case confirm(nonce: [UInt8], memberID: UInt64)
    case leave(nonce: [UInt8])
    case left(nonce: [UInt8])
    case handOver(nonce: [UInt8], from: [NodeID])
    case handedOver(nonce: [UInt8])
    case secret([UInt8])
    case changeRole(DatastoreRole)

    package static let version: UInt8 = 1
    package static let nonceCount = 16
    /// For a message or a removal that responds to no request.
    package static let noNonce = [UInt8](repeating: 0, count: nonceCount)
    /// The nodes in a handover request. etcd recommends at most seven servers.
    package static let handoverLimit = 16
    /// The size of a control frame's body.
    package static let limit = 1200
    /// A P-256 CSR with three names is about 300 bytes, and long hostnames may add 200.
    package static let requestLimit = 800
    /// Leaves room for the header of a part in a control frame.
    package static let partSize = 1100
    /// A server's grant has about 1,100 bytes, and 60 more for every further member.
    package static let partLimit = 8
}

package struct JoinRequest: Hashable, Sendable {
    package var nonce: [UInt8]
    package var cluster: ClusterIdentity
    package var preference: RolePreference
    /// The member that the joiner declares lost; 0 for none.
    package var replaces: UInt64
    /// DER.
    package var signingRequest: [UInt8]
    /// Whether the grant may specify a Node to inherit. 0.6.0 rejects such a grant.
    package var acceptsNodeName: Bool = false

    package init(
        nonce: [UInt8], cluster: ClusterIdentity, preference: RolePreference, replaces: UInt64,
        signingRequest: [UInt8]
    ) {
        self.nonce = nonce
        self.cluster = cluster
        self.preference = preference
        self.replaces = replaces
        self.signingRequest = signingRequest
    }
}

package struct GrantPart: Hashable, Sendable {
    package var nonce: [UInt8]
    package var role: DatastoreRole
    /// 0 ..< count.
    package var index: Int
    package var count: Int
    package var bytes: [UInt8]

    package init(nonce: [UInt8], role: DatastoreRole, index: Int, count: Int, bytes: [UInt8]) {
        self.nonce = nonce
        self.role = role
        self.index = index
        self.count = count
        self.bytes = bytes
    }
}

extension JoinMessage {
    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: JoinMessage.limit)
        func writeHeader(type: UInt8, nonce: [UInt8]) {
            writer.write(raw: [JoinMessage.version, type] + nonce)
        }
        switch self {
        case .request(let request):
            writeHeader(type: 1, nonce: request.nonce)
            writer.write(request.cluster)
            writer.write(request.preference.rawValue)
            writer.write(request.replaces)
            writer.write(long: request.signingRequest)
            if request.acceptsNodeName { writer.write(UInt8(1)) }
        case .part(let part):
            writeHeader(type: 2, nonce: part.nonce)
            writer.write(part.role.rawValue)
            writer.write(UInt8(part.index))
            writer.write(UInt8(part.count))
            writer.write(long: part.bytes)
        case .wait(let nonce, let reason):
            writeHeader(type: 3, nonce: nonce)
            writer.write(reason.rawValue)
        case .refusal(let nonce, let reason):
            writeHeader(type: 4, nonce: nonce)
            writer.write(reason.rawValue)
        case .confirm(let nonce, let memberID):
            writeHeader(type: 5, nonce: nonce)
            writer.write(memberID)
        case .leave(let nonce):
            writeHeader(type: 6, nonce: nonce)
        case .left(let nonce):
            writeHeader(type: 7, nonce: nonce)
        case .handOver(let nonce, let nodes):
            writeHeader(type: 8, nonce: nonce)
            writer.write(UInt8(clamping: nodes.count))
            for node in nodes { writer.write(node) }
        case .handedOver(let nonce):
            writeHeader(type: 9, nonce: nonce)
        case .secret(let sealed):
            writeHeader(type: 10, nonce: JoinMessage.noNonce)
            writer.write(long: sealed)
        case .changeRole(let role):
            writeHeader(type: 11, nonce: JoinMessage.noNonce)
            writer.write(role.rawValue)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        guard bytes.count <= JoinMessage.limit else { throw .field("length") }
        var reader = ByteReader(bytes)
        guard try reader.readByte() == JoinMessage.version else { throw .field("version") }
        let type = try reader.readByte()
        let nonce = try reader.readBytes(JoinMessage.nonceCount)
        switch type {
        case 1: self = .request(try JoinMessage.readRequest(nonce, &reader))
        case 2: self = .part(try JoinMessage.readPart(nonce, &reader))
        case 3:
            self = .wait(nonce: nonce, PostponeReason(rawValue: try reader.readByte()) ?? .other)
        case 4:
            self = .refusal(
                nonce: nonce, JoinRejectionReason(rawValue: try reader.readByte()) ?? .other)
        case 5: self = .confirm(nonce: nonce, memberID: try reader.readUInt64())
        case 6: self = .leave(nonce: nonce)
        case 7: self = .left(nonce: nonce)
        case 8:
            let count = try reader.readByte()
            guard count <= JoinMessage.handoverLimit else { throw .field("nodes") }
            var nodes: [NodeID] = []
            for _ in 0..<count { nodes.append(try reader.readNodeID()) }
            self = .handOver(nonce: nonce, from: nodes)
        case 9: self = .handedOver(nonce: nonce)
        case 10: self = .secret(try reader.readLongBytes(limit: JoinMessage.partSize))
        case 11: self = .changeRole(try reader.readCase("role"))
        default: throw .field("type")
        }
    }

    private static func readRequest(
        _ nonce: [UInt8], _ reader: inout ByteReader
    ) throws(DecodingFailure) -> JoinRequest {
        let cluster = try reader.readCluster()
        let preference: RolePreference = try reader.readCase("preference")
        guard preference != .none else { throw .field("preference") }
        let replaces = try reader.readUInt64()
        let request = try reader.readLongBytes(limit: requestLimit)
        guard !request.isEmpty else { throw .field("signing request") }
        var result = JoinRequest(
            nonce: nonce, cluster: cluster, preference: preference, replaces: replaces,
            signingRequest: request)
        result.acceptsNodeName = (try? reader.readByte()).map { $0 & 1 != 0 } ?? false
        return result
    }

    private static func readPart(
        _ nonce: [UInt8], _ reader: inout ByteReader
    ) throws(DecodingFailure) -> GrantPart {
        let role: DatastoreRole = try reader.readCase("role")
        let index = Int(try reader.readByte())
        let count = Int(try reader.readByte())
        guard (1...partLimit).contains(count), index < count else { throw .field("part") }
        let bytes = try reader.readLongBytes(limit: partSize)
        guard !bytes.isEmpty else { throw .field("part") }
        return GrantPart(nonce: nonce, role: role, index: index, count: count, bytes: bytes)
    }
}

/// Splits a sealed grant into fragments. Returns `nil` if it is empty or too large.
package func grantParts(
    _ sealed: [UInt8], nonce: [UInt8], role: DatastoreRole
) -> [GrantPart]? {
    let count = (sealed.count + JoinMessage.partSize - 1) / JoinMessage.partSize
    guard (1...JoinMessage.partLimit).contains(count) else { return nil }
    return (0..<count).map { index in
        let start = index * JoinMessage.partSize
        let end = min(start + JoinMessage.partSize, sealed.count)
        return GrantPart(
            nonce: nonce, role: role, index: index, count: count,
            bytes: Array(sealed[start..<end]))
    }
}
