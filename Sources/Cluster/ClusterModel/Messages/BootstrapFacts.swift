import Cryptography
import MeshBase

/// The values certified with READY in addition to the CA hash
/// (docs/development/protocols/founding.md).
///
///     each    tag (1), length (1), value; each tag once, ascending
///     tag 1   hash (32) of the settings that all servers share
///     tag 2   number of servers (1), if it differs from the policy
///     tag 3   index (1) of the mesh's IPv4 address range, if it differs from the token's
///     tag 4   empty; the cluster's ports are closed outside the mesh by default
///     tag 5   empty; the cluster existed before, and its other machines follow the founder
///     tag 6   empty; the NodePorts of Services that only the mesh serves are closed outside it
package struct BootstrapFacts: Codable, Hashable, Sendable {
    /// ``K3sPlan/hash(ofSettings:)`` of the founder's settings; `nil` if the datastore has none, or
    /// if an older release wrote the record.
    package var settings: Bytes32?
    /// Always odd.
    package var servers: Int?
    /// An index into the address ranges that the mesh may use.
    package var addressPlan: Int?
    /// Whether the cluster's ports and NodePorts are closed to the LAN by default; `nil` if the outcome
    /// does not say, as before 0.4.0 and after an adoption by 0.6.0.
    package var closesPorts: Bool?
    /// Whether a K3s with the cluster's CA that no node manages yet is taken over.
    package var isAdopted: Bool = false

    private static let settingsTag: UInt8 = 1
    private static let serversTag: UInt8 = 2
    private static let addressRangeTag: UInt8 = 3
    private static let closedPortsTag: UInt8 = 4
    private static let adoptedTag: UInt8 = 5
    private static let closedNodePortsTag: UInt8 = 6
    private static let openPortsTag: UInt8 = 7

    package init(settings: Bytes32? = nil, servers: Int? = nil) {
        self.settings = settings
        self.servers = servers
    }

    /// The clients of an adopted cluster may be on the LAN.
    package var opensPorts: Bool { closesPorts.map(!) ?? isAdopted }

    /// At most 46 bytes; the outcome has room for 64.
    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 46)
        if let settings {
            writer.write(BootstrapFacts.settingsTag)
            writer.write(short: settings.bytes)
        }
        if let servers {
            writer.write(BootstrapFacts.serversTag)
            writer.write(short: [UInt8(clamping: servers)])
        }
        if let addressPlan {
            writer.write(BootstrapFacts.addressRangeTag)
            writer.write(short: [UInt8(clamping: addressPlan)])
        }
        if closesPorts == true {
            writer.write(BootstrapFacts.closedPortsTag)
            writer.write(short: [])
        }
        if isAdopted {
            writer.write(BootstrapFacts.adoptedTag)
            writer.write(short: [])
        }
        if let closesPorts {
            writer.write(
                closesPorts ? BootstrapFacts.closedNodePortsTag : BootstrapFacts.openPortsTag)
            writer.write(short: [])
        }
        return writer.bytes
    }

    /// Ignores unknown tags, so that this node can join a later release's cluster.
    package init(certified bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        while reader.remaining > 0, let tag = try? reader.readByte(),
            let value = try? reader.readShortBytes()
        {
            if tag == BootstrapFacts.settingsTag { settings = Bytes32(value) }
            if tag == BootstrapFacts.serversTag, value.count == 1, value[0] % 2 == 1 {
                servers = Int(value[0])
            }
            if tag == BootstrapFacts.addressRangeTag, value.count == 1 {
                addressPlan = Int(value[0])
            }
            if tag == BootstrapFacts.openPortsTag { closesPorts = false }
            if tag == BootstrapFacts.adoptedTag { isAdopted = true }
            if tag == BootstrapFacts.closedNodePortsTag { closesPorts = true }
        }
    }
}
