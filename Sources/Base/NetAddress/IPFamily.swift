/// IPv4 or IPv6. The raw values are the `nfproto` names of nftables.
package enum IPFamily: String, Hashable, Sendable, CaseIterable {
    case ipv4, ipv6

    package init(_ address: IPAddress) { self = address.isIPv4 ? .ipv4 : .ipv6 }
}
