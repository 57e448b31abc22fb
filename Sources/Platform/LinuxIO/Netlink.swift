import CNetlink
import Glibc
import NetAddress

/// A failed netlink request.
package struct NetlinkError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The failed operation, including the address, route or interface.
    package let operation: String
    /// libnl's error number, positive (`NLE_*`).
    package let code: Int32
    /// A human-readable reason.
    package let reason: String

    init(_ operation: String, _ code: Int32) {
        self.operation = operation
        self.code = abs(code)
        reason = String(cString: nl_geterror(code))
    }

    package init(missingInterface name: String) {
        operation = "find interface \(name)"
        code = NLE_NODEV
        reason = "no such device"
    }

    package var description: String { "cannot \(operation): \(reason)" }
    /// `EPERM`: the process lacks a capability.
    package var isForbidden: Bool { code == NLE_PERM }
    /// `EEXIST`.
    package var isDuplicate: Bool { code == NLE_EXIST }
}

/// An rtnetlink(7) client for links, addresses and routes, using libnl-3. It operates in the
/// network namespace of the thread that created it.
///
/// It is not thread-safe, and every call is synchronous.
package final class Netlink {
    let socket: OpaquePointer

    package init() throws(NetlinkError) {
        guard let socket = nl_socket_alloc() else {
            throw NetlinkError("open netlink", -Int32(NLE_NOMEM))
        }
        let status = nl_connect(socket, NETLINK_ROUTE)
        guard status == 0 else {
            nl_socket_free(socket)
            throw NetlinkError("open netlink", status)
        }
        self.socket = socket
    }

    deinit {
        nl_socket_free(socket)
    }
}

// MARK: - Links

extension Netlink {
    /// Returns the interface's index, or `nil` if it does not exist.
    package func index(of name: String) -> UInt32? {
        let index = if_nametoindex(name)
        return index == 0 ? nil : index
    }

    package func bringUp(_ index: UInt32) throws(NetlinkError) {
        try changeLink(index, "bring interface \(index) up") { change in
            rtnl_link_set_flags(change, UInt32(IFF_UP))
        }
    }

    /// Brings the interface down, which also removes its routes.
    package func bringDown(_ index: UInt32) throws(NetlinkError) {
        try changeLink(index, "bring interface \(index) down") { change in
            rtnl_link_unset_flags(change, UInt32(IFF_UP))
        }
    }

    /// Renames the interface. Before Linux 6.2 it has to be down.
    package func rename(_ index: UInt32, to name: String) throws(NetlinkError) {
        try changeLink(index, "rename interface \(index) to \(name)") { change in
            rtnl_link_set_name(change, name)
        }
    }

    /// Sets the alias that `ip link` shows, at most 255 bytes.
    package func setAlias(_ alias: String, of index: UInt32) throws(NetlinkError) {
        try changeLink(index, "mark interface \(index)") { change in
            rtnl_link_set_ifalias(change, alias)
        }
    }

    package func setMTU(_ mtu: Int, of index: UInt32) throws(NetlinkError) {
        try changeLink(index, "set the MTU of interface \(index) to \(mtu)") { change in
            rtnl_link_set_mtu(change, UInt32(clamping: mtu))
        }
    }

    /// Sets the transmit queue length, in packets.
    package func setQueueLength(_ length: Int, of index: UInt32) throws(NetlinkError) {
        try changeLink(index, "set the queue length of interface \(index)") { change in
            rtnl_link_set_txqlen(change, UInt32(clamping: length))
        }
    }

    /// Deletes a virtual interface.
    package func removeLink(_ index: UInt32) throws(NetlinkError) {
        let operation = "remove interface \(index)"
        guard let link = rtnl_link_alloc() else {
            throw NetlinkError(operation, -Int32(NLE_NOMEM))
        }
        defer { rtnl_link_put(link) }
        rtnl_link_set_ifindex(link, Int32(bitPattern: index))
        let status = rtnl_link_delete(socket, link)
        guard status >= 0 else { throw NetlinkError(operation, status) }
    }

    private func changeLink(
        _ index: UInt32, _ operation: String, _ edit: (OpaquePointer) -> Void
    ) throws(NetlinkError) {
        guard let target = rtnl_link_alloc(), let change = rtnl_link_alloc() else {
            throw NetlinkError(operation, -Int32(NLE_NOMEM))
        }
        defer {
            rtnl_link_put(target)
            rtnl_link_put(change)
        }
        rtnl_link_set_ifindex(target, Int32(bitPattern: index))
        edit(change)
        let status = rtnl_link_change(socket, target, change, 0)
        guard status >= 0 else { throw NetlinkError(operation, status) }
    }
}
