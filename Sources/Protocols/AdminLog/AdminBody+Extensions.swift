import MeshBase

/// The datastore secrets that a revoked machine was given.
package struct Exposure: Hashable, Sendable {
    /// The name of the datastore's kind.
    package let datastore: String
    package let wasServer: Bool

    package init(datastore: String, wasServer: Bool) {
        self.datastore = datastore
        self.wasServer = wasServer
    }
}

/// The groups that an admin gave to a machine in place of those of its invitation.
package struct GroupAssignment: Hashable, Sendable {
    /// The highest version for a machine wins.
    let version: UInt64
    package let groups: Set<String>
}

/// The access to all nodes that an admin gave to a machine.
package struct AccessGrant: Hashable, Sendable {
    /// The highest version for a machine wins.
    let version: UInt64
    /// The raw value of a `MachineAccess`.
    package let access: UInt8
}

/// The number of servers that the owner set for the cluster.
package struct ServerCount: Hashable, Sendable {
    /// The highest version wins.
    package let version: UInt64
    package let count: Int

    package static let allowed: [Int] = [1, 3, 5]

    package init(version: UInt64, count: Int) {
        self.version = version
        self.count = count
    }
}

// The kinds since protocol release 7. Earlier releases store them without reading them, so a body that
// does not decode must count as an unknown kind and not as an error.
extension AdminBody {
    init(extensionKind kind: UInt8, decoding content: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(content)
        switch kind {
        case 11:
            self = .expose(
                try reader.readNodeID(),
                Exposure(datastore: try reader.readShortText(), wasServer: try reader.readFlag()))
        case 12: self = .acknowledge(try reader.readNodes())
        case 13:
            self = .assign(
                try reader.readNodeID(),
                GroupAssignment(version: try reader.readUInt64(), groups: try reader.readGroups()))
        case 14:
            let policy = try reader.readBytes32()
            var names: [String: Bytes32] = [:]
            while reader.remaining > 0 {
                let name = try reader.readShortText()
                names[name] = try reader.readBytes32()
            }
            self = .names(policy: policy, names)
        case 15:
            self = .grant(
                try reader.readNodeID(),
                AccessGrant(version: try reader.readUInt64(), access: try reader.readByte()))
        case 16: self = .checkpoint(try Checkpoint(from: &reader))
        case 17:
            let servers = ServerCount(
                version: try reader.readUInt64(), count: Int(try reader.readByte()))
            guard ServerCount.allowed.contains(servers.count) else { throw .field("servers") }
            self = .scale(servers)
        case 18: self = .replace(try reader.readNodeID(), successor: try reader.readNodeID())
        default: throw .field("kind")
        }
        guard encoded == content else { throw .field("encoding") }
    }
}

extension ByteWriter {
    mutating func write(groups: Set<String>) {
        write(UInt8(clamping: groups.count))
        for group in groups.sorted() { write(shortText: group, limit: 255) }
    }
}

extension ByteReader {
    mutating func readGroups() throws(DecodingFailure) -> Set<String> {
        var names: [String] = []
        for _ in 0..<(try readByte()) {
            let name = try readShortText()
            guard InvitationTerms.isValidGroup(name), names.count < AdminLimits.groups,
                names.last ?? "" < name
            else { throw .field("groups") }
            names.append(name)
        }
        return Set(names)
    }
}
