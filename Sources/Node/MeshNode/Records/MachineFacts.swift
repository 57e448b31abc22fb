import Ledger
import MeshBase

/// Extensible attributes that a machine publishes in addition to its ``MachineRecord``, in ledger
/// bucket `machines` under key `facts`. Releases that do not know the key replicate the entry
/// without reading it.
///
///     each    tag (1), length (2), value; each tag once, ascending
///
/// A new fact needs a ``Tag`` and a defined meaning for its absence. See
/// docs/development/protocols/evolution.md.
package struct MachineFacts: Hashable, Sendable {
    package enum Tag: UInt8, Sendable, CaseIterable {
        /// A ``ProtocolRelease``, in two bytes.
        case release = 1
        /// The address ranges that the machine cannot use; see ``MeshAddressRanges``. Default: none.
        case unusablePlans = 2
        /// An ``AddressRangeChoice``. If absent, the address range does not change.
        case addressPlan = 3
        /// The subnet routes that the machine advertises. Default: none.
        case offeredNetworks = 4
        /// The prefixes within which the machine accepts subnet routes. Default: none.
        case acceptedNetworks = 5
        /// The address families for which the machine is an exit node. Default: none.
        case offeredExit = 6
        /// The machine's pod CIDRs. If absent, the machine drops unencapsulated pod packets.
        case podNetworks = 7
        /// DNS servers on the machine's advertised subnets. Default: none.
        case networkResolvers = 8
        /// A ``LogConfirmation``. If absent, the admin log is empty.
        case adminLog = 9
        /// Present, with an empty value, on an ephemeral node.
        case ephemeral = 10
        /// The node ID of a metered machine's home relay. If absent, the machine has all neighbors.
        case homeRelay = 11
        /// Present, with an empty value, on a machine that may become a voter for the bootstrap.
        case voterCandidate = 12
        /// Present, with an empty value, on a subnet router that does not masquerade.
        case routesWithoutNAT = 13
        /// Present, with an empty value, on a relay that has recently reached its bandwidth limit.
        case relayLimitReached = 14
        /// A ``HostnameClaim``. If absent, an earlier release took the hostname.
        case hostnameClaim = 15
        /// Present, with an empty value, on a visitor.
        case visitor = 16
        /// Present, with an empty value, on a machine whose interface lacks its IPv6 address.
        case withoutIPv6 = 17
        /// A ``DiscoveryRole``. Default: none.
        case discoveryRole = 18
        /// The ID prefixes of online members that the machine needs and has no path to. Default: none.
        case soughtMembers = 19
        /// The configured subnets to which the machine cannot forward. Default: none.
        case failingNetworks = 24
        /// The node ID of the ``HomeRelay`` of a machine that is not metered. Default: none.
        case unmeteredHomeRelay = 25
        /// The machines that reply through the DHT, but to which hole punching fails. Default: none.
        case unreachedMachines = 26
    }

    private var values: [UInt8: [UInt8]] = [:]
    /// Facts from later releases, kept encoded: decoded, they would use twenty times the memory.
    private var unknown: [UInt8] = []

    package static let bucket = "machines"
    package static let key = "facts"
    /// The bucket's limit on the encoded size, in bytes.
    package static let encodedLimit = 1_024

    package init() {}

    package subscript(tag: Tag) -> [UInt8]? {
        get { values[tag.rawValue] }
        set { values[tag.rawValue] = newValue }
    }

    /// The machine's protocol version; ``ProtocolRelease/unnumbered`` if it publishes none.
    package var release: ProtocolRelease {
        get {
            var reader = ByteReader(self[.release] ?? [])
            return (try? reader.readUInt16()).map(ProtocolRelease.init(rawValue:)) ?? .unnumbered
        }
        set {
            var writer = ByteWriter(capacity: 2)
            writer.write(newValue.rawValue)
            self[.release] = writer.bytes
        }
    }

    /// Whether IPv6 is disabled on the machine, so that its hostname must have no AAAA record.
    package var lacksIPv6: Bool {
        get { self[.withoutIPv6] != nil }
        set { self[.withoutIPv6] = newValue ? [] : nil }
    }

    /// The longest lists of routes and resolvers fill the entry. It then omits these, in order.
    private static let expendable: [Tag] = [
        .unreachedMachines, .unmeteredHomeRelay, .hostnameClaim, .withoutIPv6, .soughtMembers,
        .discoveryRole,
    ]

    package var encoded: [UInt8] {
        var kept = values
        var bytes = encode(kept)
        for tag in Self.expendable where bytes.count > Self.encodedLimit {
            kept[tag.rawValue] = nil
            bytes = encode(kept)
        }
        return bytes
    }

    private func encode(_ values: [UInt8: [UInt8]]) -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        for (tag, value) in values.sorted(by: { $0.key < $1.key }) {
            writer.write(tag)
            writer.write(long: value)
        }
        return writer.bytes + unknown
    }

    /// Decodes all complete facts and ignores a truncated one at the end.
    package init(decoding bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        var later = ByteWriter(capacity: 0)
        while let tag = try? reader.readByte(), let value = try? reader.readLongBytes() {
            if Tag(rawValue: tag) != nil {
                values[tag] = value
            } else {
                later.write(tag)
                later.write(long: value)
            }
        }
        unknown = later.bytes
    }
}

/// The protocol version that a machine supports. It only increases.
///
/// Increase it when peers must support a change before a node can use it. An optional fact needs no
/// new version.
package struct ProtocolRelease: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt16

    package init(rawValue: UInt16) {
        self.rawValue = rawValue
    }

    /// Rejects records with unknown fields.
    package static let unnumbered = ProtocolRelease(rawValue: 0)
    /// Skips unknown fields and replicates them.
    package static let skipsUnknown = ProtocolRelease(rawValue: 1)
    /// Follows the founder to another IPv4 address range.
    package static let movesAddresses = ProtocolRelease(rawValue: 2)
    /// Sends to guests through the member that serves them.
    package static let knowsGuests = ProtocolRelease(rawValue: 3)
    /// Restricts where guests may send, and reads lists of removed guests.
    package static let confinesGuests = ProtocolRelease(rawValue: 4)
    /// Replicates and enforces the admin log.
    package static let hasAdminLog = ProtocolRelease(rawValue: 5)
    /// Filters packets and restricts roles according to the access policy.
    package static let enforcesAccessPolicy = ProtocolRelease(rawValue: 6)
    /// Closes the cluster's ports, reads assigned groups, and has the admin log's reserve.
    package static let closesLAN = ProtocolRelease(rawValue: 7)
    /// Follows the founders and lease voters that the owner key appoints, and serves backups.
    package static let followsAppointments = ProtocolRelease(rawValue: 8)
    /// Objects to an order that does not list its running cluster, lets an appointed founder be a
    /// server under any policy, and accepts an admission in a hello.
    package static let protectsRunningCluster = ProtocolRelease(rawValue: 9)
    /// As a server, publishes the history of its data, and keeps data that no command has listed.
    package static let keepsHistories = ProtocolRelease(rawValue: 10)

    /// Serves API calls of other nodes, and routes Kubernetes Services.
    package static let servesCalls = closesLAN
    /// Discards the entries of the admin log that a checkpoint retires.
    package static let readsCheckpoints = followsAppointments
    /// Neither searches for a visitor nor reports it as missing.
    package static let knowsVisitors = protectsRunningCluster
    /// Stays connected to a machine of its LAN or its cluster that has a home relay.
    package static let monitorsMeteredClusters = protectsRunningCluster
    /// Follows the number of servers in the admin log.
    package static let followsServerCount = keepsHistories

    /// The version of this build.
    package static let current = keepsHistories

    /// Whether a server replaces the Service lists of all other servers, as only 0.3.0 does.
    var overwritesServiceLists: Bool { self == .closesLAN }

    package static func < (first: ProtocolRelease, second: ProtocolRelease) -> Bool {
        first.rawValue < second.rawValue
    }
}
