import CNetlink
import Glibc
import NetAddress

/// A network interface as the kernel describes it.
package struct NetworkInterface: Hashable, Sendable {
    package var index: UInt32
    package var name: String
    /// In bytes, or 0 if the kernel reports none.
    package var mtu: Int
    package var isUp: Bool
    package var isLoopback: Bool
    package var canMulticast: Bool
    package var isPointToPoint: Bool
    /// Sorted.
    package var addresses: [InterfaceAddress]
    /// The type of a virtual interface (`IFLA_INFO_KIND`). Empty for hardware.
    package var kind = ""
    /// The parent interface or veth peer, if it is in this namespace.
    package var lower: UInt32?
    /// The bridge or bond that this interface is a port of.
    package var master: UInt32?
    /// The local and remote endpoints of a point-to-point tunnel.
    package var tunnelEndpoints: [IPAddress] = []
    /// The interface alias (`IFLA_IFALIAS`).
    package var alias: String?
    /// For a TUN or TAP interface, whether a process has it open.
    package var hasCarrier = false

    package init(
        index: UInt32, name: String, mtu: Int = 0, isUp: Bool = true, isLoopback: Bool = false,
        canMulticast: Bool = true, isPointToPoint: Bool = false, addresses: [InterfaceAddress] = []
    ) {
        self.index = index
        self.name = name
        self.mtu = mtu
        self.isUp = isUp
        self.isLoopback = isLoopback
        self.canMulticast = canMulticast
        self.isPointToPoint = isPointToPoint
        self.addresses = addresses
    }
}

extension Netlink {
    /// Every interface of the namespace with its addresses, by index.
    package func interfaces() throws(NetlinkError) -> [NetworkInterface] {
        let addresses = try addresses()
        var cache: OpaquePointer?
        let status = rtnl_link_alloc_cache(socket, AF_UNSPEC, &cache)
        guard status == 0, let cache else { throw NetlinkError("list interfaces", status) }
        defer { nl_cache_free(cache) }
        var found: [NetworkInterface] = []
        var object = nl_cache_get_first(cache)
        while let link = object {
            let flags = Int(rtnl_link_get_flags(link))
            let index = UInt32(bitPattern: rtnl_link_get_ifindex(link))
            let has = { (flag: Int) in flags & flag != 0 }
            var interface = NetworkInterface(
                index: index,
                name: rtnl_link_get_name(link).map { String(cString: $0) } ?? "",
                mtu: Int(rtnl_link_get_mtu(link)),
                isUp: has(Int(IFF_UP)),
                isLoopback: has(Int(IFF_LOOPBACK)),
                canMulticast: has(Int(IFF_MULTICAST)),
                isPointToPoint: has(Int(IFF_POINTOPOINT)),
                addresses: addresses[index] ?? [])
            interface.describe(link)
            found.append(interface)
            object = nl_cache_get_next(link)
        }
        return found.sorted { $0.index < $1.index }
    }

    /// Returns the interfaces suitable for mDNS: up, multicast-capable, with an address, and
    /// neither loopback nor point-to-point (RFC 6762 section 14).
    package func multicastInterfaces() throws(NetlinkError) -> [NetworkInterface] {
        try interfaces().filter { link in
            link.isUp && !link.isLoopback && !link.isPointToPoint && link.canMulticast
                && !link.addresses.isEmpty
        }
    }
}

extension NetworkInterface {
    /// Reads the interface's type and its relation to other interfaces.
    fileprivate mutating func describe(_ link: OpaquePointer) {
        kind = rtnl_link_get_type(link).map { String(cString: $0) } ?? ""
        alias = rtnl_link_get_ifalias(link).map { String(cString: $0) }
        hasCarrier = rtnl_link_get_carrier(link) != 0
        var below = UInt32(bitPattern: rtnl_link_get_link(link))
        // VXLAN reports its parent in a separate attribute.
        if rtnl_link_is_vxlan(link) != 0 { rtnl_link_vxlan_get_link(link, &below) }
        var namespace: Int32 = 0
        let isHere = rtnl_link_get_link_netnsid(link, &namespace) != 0
        if isHere, below != 0, below != index { lower = below }
        let joined = UInt32(bitPattern: rtnl_link_get_master(link))
        if joined != 0 { master = joined }
        tunnelEndpoints = NetworkInterface.tunnelEndpoints(of: link)
    }

    private static func tunnelEndpoints(of link: OpaquePointer) -> [IPAddress] {
        var ends: [IPAddress?] = []
        switch rtnl_link_get_arptype(link) {
        // ARPHRD_TUNNEL, _TUNNEL6, _SIT, _IPGRE and _IP6GRE (<linux/if_arp.h>). The link-layer
        // addresses of an IP tunnel are its endpoints.
        case 768, 769, 776, 778, 823:
            for address in [rtnl_link_get_addr(link), rtnl_link_get_broadcast(link)] {
                guard let address, let raw = nl_addr_get_binary_addr(address) else { continue }
                let count = Int(nl_addr_get_len(address))
                ends.append(IPAddress(bytes: UnsafeRawBufferPointer(start: raw, count: count)))
            }
        default:
            guard rtnl_link_is_vxlan(link) != 0 else { return [] }
            for read in [rtnl_link_vxlan_get_local, rtnl_link_vxlan_get_group] {
                var address: OpaquePointer?
                guard read(link, &address) == 0, let address else { continue }
                ends.append(IPAddress(nl: address))
                nl_addr_put(address)
            }
        }
        return ends.compactMap { $0 }.filter { !$0.isUnspecified && !$0.isMulticast }
    }
}
