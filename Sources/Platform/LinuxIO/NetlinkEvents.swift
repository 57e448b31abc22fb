import CNetlink
import Glibc

/// The kinds of network state that changed since the last read.
package struct NetworkChanges: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) {
        self.rawValue = rawValue
    }

    package static let links = NetworkChanges(rawValue: 1)
    package static let addresses = NetworkChanges(rawValue: 2)
    package static let routes = NetworkChanges(rawValue: 4)
    /// Policy rules, forwarding sysctls or nftables.
    package static let other: NetworkChanges = NetworkChanges(rawValue: 8)
}

/// A pollable subscription to the kernel's link, address and route notifications.
///
/// It reports only that something changed. The caller reads the current state from ``Netlink``, so
/// a lost notification does no harm.
package final class NetlinkEvents {
    private let socket: OpaquePointer

    package enum Subject: Sendable {
        /// Links, addresses and routes.
        case networks
        /// The same, plus policy rules and forwarding sysctls.
        case routing
        case nftables

        fileprivate var groups: [UInt32] {
            switch self {
            case .networks:
                [
                    RTNLGRP_LINK, RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV6_IFADDR, RTNLGRP_IPV4_ROUTE,
                    RTNLGRP_IPV6_ROUTE,
                ].map(\.rawValue)
            case .routing:
                Self.networks.groups
                    + [
                        RTNLGRP_IPV4_RULE, RTNLGRP_IPV6_RULE, RTNLGRP_IPV4_NETCONF,
                        RTNLGRP_IPV6_NETCONF,
                    ].map(\.rawValue)
            case .nftables: [NFNLGRP_NFTABLES.rawValue]
            }
        }
    }

    package init(_ subject: Subject = .networks) throws(NetlinkError) {
        guard let socket = nl_socket_alloc() else {
            throw NetlinkError("subscribe to network changes", -Int32(NLE_NOMEM))
        }
        nl_socket_disable_seq_check(socket)
        var status = nl_connect(socket, subject == .nftables ? NETLINK_NETFILTER : NETLINK_ROUTE)
        for group in subject.groups where status == 0 {
            status = nl_socket_add_membership(socket, Int32(group))
        }
        if status == 0 { status = nl_socket_set_nonblocking(socket) }
        guard status == 0 else {
            nl_socket_free(socket)
            throw NetlinkError("subscribe to network changes", status)
        }
        self.socket = socket
    }

    deinit {
        nl_socket_free(socket)
    }

    /// Readable when something changed.
    package var descriptor: Int32 { nl_socket_get_fd(socket) }

    /// Reads pending notifications without blocking. After an overrun, reports everything as
    /// changed.
    package func drain() -> NetworkChanges {
        var changes: NetworkChanges = []
        let isComplete = receive { type, _ in
            switch Int(type) {
            case Int(RTM_NEWLINK), Int(RTM_DELLINK): changes.insert(.links)
            case Int(RTM_NEWADDR), Int(RTM_DELADDR): changes.insert(.addresses)
            case Int(RTM_NEWROUTE), Int(RTM_DELROUTE): changes.insert(.routes)
            default: changes.insert(.other)
            }
        }
        return isComplete ? changes : [.links, .addresses, .routes, .other]
    }

    /// The names of the nftables tables that changed; `nil` after an overrun.
    package func drainTables() -> Set<String>? {
        // NFT_MSG_NEWGEN ends each transaction, and names no table.
        var tables: Set<String> = []
        let isComplete = receive { type, payload in
            if type & 0xFF != NFT_MSG_NEWGEN.rawValue,
                let name = NFMessage(payload: payload).tableName?.table
            {
                tables.insert(name)
            }
        }
        return isComplete ? tables : nil
    }

    /// Returns `false` if messages were lost.
    private func receive(_ body: (_ type: UInt16, _ payload: ArraySlice<UInt8>) -> Void) -> Bool {
        var buffer = [UInt8](repeating: 0, count: 32_768)
        // Bounds the work per call. Unread messages keep the descriptor readable.
        for _ in 0..<64 {
            let count = recv(descriptor, &buffer, buffer.count, Int32(MSG_DONTWAIT))
            guard count > 0 else { return count == 0 || errno != ENOBUFS }
            for (type, payload) in NetlinkMessages(buffer[..<count]) { body(type, payload) }
        }
        return true
    }
}
