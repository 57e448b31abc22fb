import CNetlink
import Glibc
import NetAddress

extension Netlink {
    /// Adds an address to the interface. An existing address is not an error.
    ///
    /// IPv6 addresses skip duplicate address detection (RFC 4862 section 5.4), which is useless on
    /// a point-to-point interface and would delay binding by seconds.
    package func addAddress(_ address: InterfaceAddress, to index: UInt32) throws(NetlinkError) {
        let status = withAddress(address, index) {
            rtnl_addr_add(socket, $0, NLM_F_CREATE | NLM_F_REPLACE)
        }
        guard status >= 0 else {
            throw NetlinkError("add address \(address) to interface \(index)", status)
        }
    }

    /// Removes an address from the interface. A missing address is not an error.
    package func removeAddress(_ address: InterfaceAddress, from index: UInt32)
        throws(NetlinkError)
    {
        let status = withAddress(address, index) { rtnl_addr_delete(socket, $0, 0) }
        guard status >= 0 || status == -Int32(NLE_NOADDR) else {
            throw NetlinkError("remove address \(address) from interface \(index)", status)
        }
    }

    /// Every address of every interface in this namespace, by interface index.
    ///
    /// - Parameter onlyLeased: whether to list only those that expire, as from DHCP or SLAAC.
    package func addresses(onlyLeased: Bool = false) throws(NetlinkError) -> [UInt32:
        [InterfaceAddress]]
    {
        var cache: OpaquePointer?
        let status = rtnl_addr_alloc_cache(socket, &cache)
        guard status == 0, let cache else { throw NetlinkError("list addresses", status) }
        defer { nl_cache_free(cache) }
        var found: [UInt32: [InterfaceAddress]] = [:]
        var object = nl_cache_get_first(cache)
        while let address = object {
            let isLeased = rtnl_addr_get_flags(address) & UInt32(IFA_F_PERMANENT) == 0
            if isLeased || !onlyLeased, let local = IPAddress(nl: rtnl_addr_get_local(address)) {
                let length = Int(rtnl_addr_get_prefixlen(address))
                if let entry = InterfaceAddress(local, prefixLength: length) {
                    let index = UInt32(bitPattern: rtnl_addr_get_ifindex(address))
                    found[index, default: []].append(entry)
                }
            }
            object = nl_cache_get_next(address)
        }
        return found.mapValues { $0.sorted() }
    }

    /// Calls `body` with libnl's form of the address, and returns a libnl status.
    private func withAddress(
        _ address: InterfaceAddress, _ index: UInt32, _ body: (OpaquePointer) -> Int32
    ) -> Int32 {
        guard let object = rtnl_addr_alloc(), let local = address.ip.makeNetlinkAddress() else {
            return -Int32(NLE_NOMEM)
        }
        defer {
            rtnl_addr_put(object)
            nl_addr_put(local)
        }
        nl_addr_set_prefixlen(local, Int32(address.prefixLength))
        rtnl_addr_set_ifindex(object, Int32(bitPattern: index))
        if !address.ip.isIPv4 { rtnl_addr_set_flags(object, UInt32(IFA_F_NODAD)) }
        let status = rtnl_addr_set_local(object, local)
        return status == 0 ? body(object) : status
    }
}

extension IPAddress {
    /// Creates a libnl address. The caller must release it with `nl_addr_put`.
    func makeNetlinkAddress() -> OpaquePointer? {
        nl_addr_build(isIPv4 ? AF_INET : AF_INET6, bytes, bytes.count)
    }

    init?(nl address: OpaquePointer?) {
        guard let address, let raw = nl_addr_get_binary_addr(address) else { return nil }
        let family = nl_addr_get_family(address)
        guard family == AF_INET || family == AF_INET6 else { return nil }
        let count = Int(nl_addr_get_len(address))
        let bytes = UnsafeRawBufferPointer(start: raw, count: count)
        // The kernel omits the zero bytes of a default route.
        let width = family == AF_INET ? 4 : 16
        guard count <= width else { return nil }
        self.init(bytes: Array(bytes) + [UInt8](repeating: 0, count: width - count))
    }
}
