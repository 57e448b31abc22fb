import NetAddress

/// Well-known address ranges, from IANA's special-purpose registries (RFC 6890).
enum AddressRanges {
    /// Ranges that belong to a site and never to the Internet.
    static let site: [IPPrefix] = prefixes(
        "10.0.0.0/8 100.64.0.0/10 169.254.0.0/16 172.16.0.0/12 192.168.0.0/16 fc00::/7 fe80::/10")

    /// Multicast, broadcast and link-local destinations, which routers do not forward.
    static let link: [IPPrefix] = prefixes("224.0.0.0/4 255.255.255.255/32 fe80::/10 ff00::/8")

    /// Global unicast (RFC 4291) and the NAT64 prefix (RFC 6052).
    static let ipv6Internet: [IPPrefix] = prefixes("64:ff9b::/96 2000::/3")

    /// What an exit node never forwards to. The ranges of ``site`` contain the metadata services of
    /// most clouds; 168.63.129.16 is Azure's, and 192.0.0.0/24 contains Oracle's. 2001::/23 and
    /// 2002::/16 contain Teredo and 6to4, whose addresses embed IPv4 addresses.
    static let notInternet: [IPPrefix] =
        site
        + prefixes("0.0.0.0/8 127.0.0.0/8 168.63.129.16/32 192.0.0.0/24 192.88.99.0/24")
        + prefixes("198.18.0.0/15 224.0.0.0/3 2001::/23 2002::/16")

    /// The addresses under which a NAT64 gateway reaches an IPv4 network.
    static func nat64(_ network: IPPrefix) -> IPPrefix? {
        guard case .v4(let bits) = network.address else { return nil }
        return IPPrefix(.v6(0x0064_FF9B_0000_0000, UInt64(bits)), length: 96 + network.length)
    }
}

extension IPPrefix {
    /// Whether a route to this prefix is a default route, or a part of one. VPNs override the default
    /// route with 0.0.0.0/1 and 128.0.0.0/1, or with 2000::/4 and 3000::/4.
    package var isPartOfDefaultRoute: Bool { length < (address.isIPv4 ? 8 : 7) }

    /// Whether the prefix is small enough to be one organization's network.
    var isSiteSized: Bool { length >= (address.isIPv4 ? 16 : 32) }
}
