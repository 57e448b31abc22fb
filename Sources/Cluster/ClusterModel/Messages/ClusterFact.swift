import MeshBase
import NetAddress

/// The keys of a node's facts in the ledger bucket `cluster`. Unknown keys and trailing fields from
/// later releases are ignored.
package enum ClusterFactKey {
    /// A ``RoleFact``.
    package static let role = "role"
    /// A ``MemberListFact``.
    package static let members = "members"
    /// The 32-byte CA hash of a datastore on the publisher that the mesh did not bootstrap.
    package static let conflict = "conflict"
}

/// A node's self-reported role. It is only a hint for choosing a server: trust comes from the
/// certified outcome and the datastore's certificates.
package struct RoleFact: Hashable, Sendable {
    package var cluster: ClusterIdentity
    package var role: DatastoreRole
    /// A server that admits joiners, or an agent whose certificate works.
    package var isReady: Bool
    /// See ``Observation/rejectsServerToken``.
    package var rejectsServerToken: Bool = false
    /// Whether it is not ready because it has asked to be removed.
    package var isLeaving: Bool = false
    package var name: String

    package init(cluster: ClusterIdentity, role: DatastoreRole, isReady: Bool, name: String) {
        self.cluster = cluster
        self.role = role
        self.isReady = isReady
        self.name = name
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(cluster)
        writer.write(role.rawValue)
        writer.write(UInt8((isReady ? 1 : 0) | (rejectsServerToken ? 2 : 0) | (isLeaving ? 4 : 0)))
        writer.write(shortText: name)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == 1 else { throw .field("version") }
        cluster = try reader.readCluster()
        role = try reader.readCase("role")
        let flags = try reader.readByte()
        isReady = flags & 1 != 0
        rejectsServerToken = flags & 2 != 0
        isLeaving = flags & 4 != 0
        name = try reader.readShortText()
    }
}

/// The node that a name in the datastore belongs to.
package struct NameOwner: Hashable, Sendable {
    package var name: String
    package var node: NodeID

    package init(name: String, node: NodeID) {
        self.name = name
        self.node = node
    }
}

/// The members as one server or agent saw them in the datastore.
package struct MemberListFact: Hashable, Sendable {
    package var cluster: ClusterIdentity
    package var members: [DatastoreMember]
    /// A trailing field, which earlier releases neither write nor read.
    package private(set) var owners: [NameOwner] = []

    /// 32 members of at most 91 bytes fit the ledger's 4 KiB value limit. etcd recommends at most
    /// seven.
    package static let memberLimit = 32

    /// The ledger's limit for a value, in bytes.
    private static let sizeLimit = 4096

    /// - Parameter owners: most important first. Those that do not fit are omitted.
    package init(cluster: ClusterIdentity, members: [DatastoreMember], owners: [NameOwner] = []) {
        self.cluster = cluster
        self.members = Array(members.prefix(MemberListFact.memberLimit))
        var size = encoded.count + 1
        for owner in owners {
            size += 1 + owner.name.utf8.count + 32
            guard size <= MemberListFact.sizeLimit else { break }
            self.owners.append(owner)
        }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 512)
        writer.write(UInt8(1))
        writer.write(cluster)
        writer.write(UInt8(members.count))
        for member in members {
            writer.write(member.id)
            let flags = (member.isStarted ? 1 : 0) | (member.isLearner ? 2 : 0)
            writer.write(UInt8(flags))
            writer.write(short: member.ipv4?.bytes ?? [])
            writer.write(shortText: member.name, limit: EtcdPlan.nameLimit)
        }
        if !owners.isEmpty { writer.write(UInt8(clamping: owners.count)) }
        for owner in owners {
            writer.write(shortText: owner.name, limit: EtcdPlan.nameLimit)
            writer.write(owner.node)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == 1 else { throw .field("version") }
        let cluster = try reader.readCluster()
        let count = min(Int(try reader.readByte()), MemberListFact.memberLimit)
        var members: [DatastoreMember] = []
        for _ in 0..<count {
            let id = try reader.readUInt64()
            let flags = try reader.readByte()
            let address = try reader.readShortBytes()
            let name = try reader.readShortText()
            guard name.utf8.count <= EtcdPlan.nameLimit else { throw .field("name") }
            members.append(
                DatastoreMember(
                    id: id, name: name, ipv4: address.count == 4 ? IPAddress(bytes: address) : nil,
                    isStarted: flags & 1 != 0, isLearner: flags & 2 != 0))
        }
        var owners: [NameOwner] = []
        for _ in 0..<((try? reader.readByte()) ?? 0) {
            guard let name = try? reader.readShortText(), let node = try? reader.readNodeID(),
                name.utf8.count <= EtcdPlan.nameLimit, node.matchesDigits(memberName: name)
            else { break }
            owners.append(NameOwner(name: name, node: node))
        }
        self.init(cluster: cluster, members: members, owners: owners)
    }
}

extension ByteWriter {
    mutating func write(_ cluster: ClusterIdentity) {
        write(cluster.generation)
        write(cluster.caHash)
    }
}

extension ByteReader {
    mutating func readCluster() throws(DecodingFailure) -> ClusterIdentity {
        let generation = try readUInt32()
        return ClusterIdentity(generation: generation, caHash: try readBytes32())
    }
}
