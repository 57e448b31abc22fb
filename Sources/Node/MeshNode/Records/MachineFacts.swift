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
        /// The machine's ``MeetingRequest``, while it lacks a path to an online member. Default: none.
        case meetingRequest = 27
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

    /// Whether the facts have arrived. Stored ones may be from before an upgrade, and then do not count.
    package var areKnown: Bool { release >= .oldestSupported }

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
        .meetingRequest, .unreachedMachines, .unmeteredHomeRelay, .hostnameClaim, .withoutIPv6,
        .soughtMembers,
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

    /// No release is known: the machine's facts have not arrived, or it publishes none.
    package static let unnumbered = ProtocolRelease(rawValue: 0)
    /// The release of 0.6.0. Nodes cannot rely on a member with an earlier one.
    package static let oldestSupported = ProtocolRelease(rawValue: 10)
    /// The version of this build.
    package static let current = ProtocolRelease(rawValue: 10)

    package static func < (first: ProtocolRelease, second: ProtocolRelease) -> Bool {
        first.rawValue < second.rawValue
    }
}
