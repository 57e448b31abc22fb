import MeshBase
import NetAddress

/// What a machine publishes about its location and its paths. It is a hint and grants nothing.
///
///     1      layout version, 1
///     1      role preference
///     1      flags; 1 = metered or ephemeral, 2 = rejects remote changes, 4 = has left the cluster
///     1      NAT
///     1 + n  the value of `--site`, or empty
///     1 + n  the public IPv4 address, or empty
///     lists  networks, LAN peers, links and relays, each after a count of one byte
///     n      fields of later releases; ignored
package struct SiteFact: Hashable, Sendable {
    /// Predicts whether two machines that have no path yet will need a relay.
    package enum NAT: UInt8, Sendable {
        /// Hole punching works, or nothing is known.
        case ordinary = 0
        /// The machine has a public address or a port mapping.
        case open = 1
        case symmetric = 2
    }

    /// The path between two machines.
    package struct Link: Hashable, Sendable {
        package var isRelayed: Bool
        /// The round-trip time.
        package var milliseconds: UInt16

        package init(isRelayed: Bool, milliseconds: UInt16) {
            self.isRelayed = isRelayed
            self.milliseconds = milliseconds
        }

        /// Whether the difference is too small to publish, because every change is gossiped.
        package func isSimilar(to other: Link) -> Bool {
            let (own, others) = (Int(clamping: milliseconds), Int(clamping: other.milliseconds))
            return isRelayed == other.isRelayed && max(own, others) <= 2 * min(own, others) + 20
        }
    }

    package var preference: RolePreference
    /// Whether the machine is metered or ephemeral, and so never preferred as a server.
    package var isUnsuitable: Bool = false
    /// Whether `remote-access` is `read` or `off`.
    package var rejectsRemoteChanges: Bool = false
    /// Whether the machine has left the cluster, which does not change its ``preference``.
    package var hasLeftCluster: Bool = false
    package var nat: NAT = .ordinary
    /// The value of `--site`.
    package var name: String?
    package var publicAddress: IPAddress?
    /// The subnets of the machine's uplinks.
    package var networks: [IPPrefix] = []
    /// Some machines that it reaches without a router.
    package var lanPeers: [NodeID] = []
    /// The paths to the servers outside its LAN.
    package var links: [NodeID: Link] = [:]
    /// The relays that it reaches directly. An empty or a full list means any relay.
    package var relays: [NodeID] = []

    /// The limit of each list, which keeps the fact under 2 KiB.
    package static let listLimit: Int = 16

    package init(preference: RolePreference) { self.preference = preference }

    /// Whether `name` is valid as the value of a Kubernetes label, and is not empty.
    package static func isValidName(_ name: String) -> Bool {
        let isAlphanumeric = { (c: Character) in c.isASCII && (c.isLetter || c.isNumber) }
        guard name.utf8.count <= 63, let first = name.first, let last = name.last else {
            return false
        }
        return isAlphanumeric(first) && isAlphanumeric(last)
            && name.allSatisfy { isAlphanumeric($0) || "-_.".contains($0) }
    }

    package var acceptsServerRole: Bool { preference == .auto || preference == .server }
}

extension SiteFact {
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        func list<Item>(_ items: [Item], _ write: (inout ByteWriter, Item) -> Void) {
            writer.write(UInt8(clamping: min(items.count, Self.listLimit)))
            for item in items.prefix(Self.listLimit) { write(&writer, item) }
        }
        let flags: UInt8 =
            (isUnsuitable ? 1 : 0) | (rejectsRemoteChanges ? 2 : 0) | (hasLeftCluster ? 4 : 0)
        writer.write(raw: [1, preference.rawValue, flags, nat.rawValue])
        writer.write(shortText: name ?? "")
        writer.write(short: publicAddress?.bytes ?? [])
        list(networks) {
            $0.write(short: $1.address.bytes)
            $0.write(UInt8(clamping: $1.length))
        }
        list(lanPeers) { $0.write($1) }
        list(links.sorted { $0.key < $1.key }) {
            $0.write($1.key)
            $0.write(UInt8($1.value.isRelayed ? 1 : 0))
            $0.write($1.value.milliseconds)
        }
        list(relays) { $0.write($1) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        func list() throws(DecodingFailure) -> Range<Int> {
            let count = Int(try reader.readByte())
            guard count <= Self.listLimit else { throw .field("count") }
            return 0..<count
        }
        guard try reader.readByte() >= 1 else { throw .field("version") }
        preference = RolePreference(rawValue: try reader.readByte()) ?? .agent
        let flags = try reader.readByte()
        isUnsuitable = flags & 1 != 0
        rejectsRemoteChanges = flags & 2 != 0
        hasLeftCluster = flags & 4 != 0
        nat = NAT(rawValue: try reader.readByte()) ?? .ordinary
        let text = try reader.readShortText()
        guard text.isEmpty || Self.isValidName(text) else { throw .field("name") }
        name = text.isEmpty ? nil : text
        publicAddress = IPAddress(bytes: try reader.readShortBytes())
        for _ in try list() {
            guard let address = IPAddress(bytes: try reader.readShortBytes()),
                let network = IPPrefix(address, length: Int(try reader.readByte()))
            else { throw .field("network") }
            networks.append(network)
        }
        for _ in try list() { lanPeers.append(try reader.readNodeID()) }
        for _ in try list() {
            let server = try reader.readNodeID()
            links[server] = Link(
                isRelayed: try reader.readByte() & 1 != 0, milliseconds: try reader.readUInt16())
        }
        for _ in try list() { relays.append(try reader.readNodeID()) }
    }
}

extension ClusterFactKey {
    /// A ``SiteFact``.
    package static let site: String = "site"
}
