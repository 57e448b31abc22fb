import MeshBase
import NetAddress

/// An interface on which this node runs multicast DNS.
package struct DiscoveryInterface: Hashable, Sendable {
    package var index: UInt32
    /// Addresses of this node on the interface, link-local ones included, in any order.
    package var addresses: [IPAddress]
    /// The on-link prefixes, used to detect off-link messages.
    package var prefixes: [IPPrefix]

    package init(index: UInt32, addresses: [IPAddress], prefixes: [IPPrefix] = []) {
        self.index = index
        self.addresses = addresses.sorted()
        self.prefixes = prefixes.sorted()
    }

    /// The address families that the interface has addresses for.
    package var families: [IPFamily] {
        IPFamily.allCases.filter(addresses.map(IPFamily.init).contains)
    }

    func isOnLink(_ source: IPAddress) -> Bool {
        source.isLinkLocal || prefixes.contains { $0.contains(source) }
    }
}

extension IPFamily {
    /// 224.0.0.251 or ff02::fb (RFC 6762 section 3).
    package var mdnsGroup: IPAddress {
        switch self {
        case .ipv4: .v4(0xE000_00FB)
        case .ipv6: .v6(0xFF02_0000_0000_0000, 0xFB)
        }
    }
}

package enum DiscoveryDestination: Hashable, Sendable {
    case multicast(interface: UInt32, family: IPFamily)
    case unicast(SocketAddress, interface: UInt32)
}

/// An action for the interpreter to perform, in order.
package enum LocalDiscoveryAction: Hashable, Sendable {
    /// Send from port 5353.
    case send([UInt8], to: DiscoveryDestination)
    /// A service was resolved or has changed.
    case found(LocalService)
    /// A service sent a goodbye or its TTL expired.
    case lost(instance: DNSName)
    case dropped(DNSDropReason)
}

package typealias LocalDiscoveryContext = CoreContext<BootInstant, LocalDiscoveryAction>

/// A service of another node on the link.
package struct LocalService: Hashable, Sendable {
    package var instance: DNSName
    /// The service's addresses, sorted. Link-local addresses are scoped to the interface.
    package var addresses: [SocketAddress]
    package var port: UInt16
    /// The strings of the TXT record, `key=value` each (RFC 6763 section 6).
    package var texts: [[UInt8]]
}

/// The service that this node advertises and browses for.
package struct LocalDiscoveryConfiguration: Sendable {
    /// For example `_edgevpn._udp.local`.
    package var serviceType: DNSName
    package var port: UInt16
    /// Opaque to this module; at most 255 bytes each, 512 in all.
    package var texts: [[UInt8]]

    package init(serviceType: DNSName, port: UInt16, texts: [[UInt8]]) {
        self.serviceType = serviceType
        self.port = port
        self.texts = texts
    }
}

/// Constants from RFC 6762, and local limits.
package enum MulticastDNS {
    /// Section 3.
    package static let port: UInt16 = 5353
    /// A typical link MTU minus headers. Section 17 allows up to 9,000 bytes.
    static let messageLimit = 1_400
    static let receiveLimit = 9_000
    /// Section 10: the TTL of records that contain a hostname.
    static let hostTTL: UInt32 = 120
    /// Section 10: other records, 75 minutes.
    static let sharedTTL: UInt32 = 4_500
    /// Section 6.7: the TTL in legacy unicast responses.
    static let legacyTTL: UInt32 = 10
    /// Section 8.1.
    static let probeCount = 3
    static let probeInterval: Duration = .milliseconds(250)
    /// Section 8.3: at least two, a second apart.
    static let announcementCount = 2
    static let announcementInterval: Duration = .seconds(1)
    /// Section 6: the response delay for shared records, which may have several responders.
    static let sharedDelay: ClosedRange<Duration> = .milliseconds(20)...(.milliseconds(120))
    /// Section 7.2: the response delay when more known answers follow.
    static let moreKnownAnswersDelay: ClosedRange<Duration> =
        .milliseconds(400)...(.milliseconds(500))
    /// Section 6: a record is multicast at most once a second on an interface.
    static let multicastInterval: Duration = .seconds(1)
    /// Section 5.2: the query interval triples each time, up to an hour.
    static let maximumQueryInterval: Duration = .seconds(3_600)
    /// Section 10.1: a goodbye takes effect after a second.
    static let goodbyeDelay: Duration = .seconds(1)
    /// Section 8.1: probing slows down after fifteen conflicts.
    static let conflictLimit = 15
    static let conflictDelay: Duration = .seconds(5)

    /// A link with more members than this is crowded. Every node handles every multicast packet, so
    /// traffic that each node sends would cost the square of their number.
    package static let crowdSize: Int = 8
    /// How many nodes on a crowded link respond to a query for all instances, on average.
    static let crowdResponders = 12

    static let local = DNSName(validWire: [5] + Array("local".utf8) + [0])
    /// RFC 6763 section 9: the name for service type enumeration.
    static let serviceTypes = DNSName(labels: [
        Array("_services".utf8), Array("_dns-sd".utf8), Array("_udp".utf8), Array("local".utf8),
    ])
}
