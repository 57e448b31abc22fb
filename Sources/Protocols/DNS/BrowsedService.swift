import MeshBase
import NetAddress

/// The browser's cached state for one service instance.
struct BrowsedService {
    /// When the service was added to the table.
    let firstSeenAt: BootInstant
    /// When the service expires.
    var expiry: BootInstant
    /// The PTR record's TTL in seconds, for known-answer suppression.
    var pointerTTL: UInt32 = 0
    var location: Timed<ServiceLocation>?
    var texts: Timed<[[UInt8]]>?
    var addresses: [Address] = []
    /// The state last reported to the caller.
    var reported: LocalService?
    var isRejected = false
    /// Queries sent since the service was last fully resolved.
    var attempts = 0
    var nextResolveAt: BootInstant?

    init(expiry: BootInstant, at now: BootInstant) {
        firstSeenAt = now
        self.expiry = expiry
    }

    struct Address: Hashable {
        let ip: IPAddress
        let interface: UInt32
        var expiry: BootInstant
    }

    /// A value that is valid for `ttl` seconds.
    struct Timed<Value> {
        let value: Value
        let ttl: UInt32
        let receivedAt: BootInstant

        var expiry: BootInstant { receivedAt + .seconds(Int64(ttl)) }
    }

    /// Whether a PTR record was received, and not just a probe.
    var isAnnounced: Bool { pointerTTL > 0 }

    /// When the first of its records expires.
    var nextExpiry: BootInstant {
        var result = expiry
        if let location { result = min(result, location.expiry) }
        if let texts { result = min(result, texts.expiry) }
        for address in addresses { result = min(result, address.expiry) }
        return result
    }

    var deadline: BootInstant { min(nextExpiry, nextResolveAt ?? .distantFuture) }

    /// Returns the resolved service, or `nil` if a record is missing.
    func complete(instance: DNSName) -> LocalService? {
        guard let location, let texts, !addresses.isEmpty else { return nil }
        let port = location.value.port
        var locations: Set<SocketAddress> = []
        for address in addresses {
            let scope = !address.ip.isIPv4 && address.ip.isLinkLocal ? address.interface : 0
            locations.insert(SocketAddress(ip: address.ip, port: port, scope: scope))
        }
        return LocalService(
            instance: instance,
            addresses: locations.sorted { ($0.ip, $0.scope) < ($1.ip, $1.scope) }, port: port,
            texts: texts.value)
    }

    /// Stores the host's address records from one message. A record with the cache-flush bit
    /// replaces the addresses of the same interface and family (RFC 6762 section 10.2).
    mutating func note(
        _ records: [ResourceRecord], interface: UInt32, lifetimeLimit: UInt32, at now: BootInstant
    ) {
        for isIPv4 in [true, false] {
            let family = records.filter { $0.type == (isIPv4 ? .a : .aaaa) }
            if family.contains(where: \.recordClass.isMarked) {
                addresses.removeAll { $0.interface == interface && $0.ip.isIPv4 == isIPv4 }
            }
            for record in family {
                note(record, ttl: min(record.ttl, lifetimeLimit), interface: interface, at: now)
            }
        }
    }

    private mutating func note(
        _ record: ResourceRecord, ttl: UInt32, interface: UInt32, at now: BootInstant
    ) {
        guard case .address(let ip) = record.data, !ip.isMulticast, !ip.isLoopback,
            !ip.isUnspecified
        else { return }
        addresses.removeAll { $0.ip == ip && $0.interface == interface }
        guard ttl > 0, addresses.count < MulticastBrowser.maximumAddresses else { return }
        addresses.append(
            Address(ip: ip, interface: interface, expiry: now + .seconds(Int64(ttl))))
    }
}
