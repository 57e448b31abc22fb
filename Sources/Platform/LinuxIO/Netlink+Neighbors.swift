import CNetlink
import Glibc
import NetAddress

/// A dynamic entry of the kernel's table for ARP and neighbor discovery (ip-neighbour(8)).
package struct Neighbor: Hashable, Sendable {
    package struct Key: Hashable, Sendable {
        package let address: IPAddress
        package let interface: UInt32

        package init(_ address: IPAddress, interface: UInt32) {
            self.address = address
            self.interface = interface
        }
    }

    package enum State: Sendable {
        /// The kernel has the host's link-layer address.
        case resolved
        case resolving
        case failed
    }

    package let key: Key
    package let state: State
    package var isBeingProbed: Bool = false
    /// The time since the host last responded, and since the entry last changed.
    package var sinceConfirmation: Duration = .zero
    package var sinceUpdate: Duration = .zero

    package init(_ key: Key, _ state: State) {
        self.key = key
        self.state = state
    }
}

/// These messages follow <linux/neighbour.h>, because libnl does not expose an entry's times.
extension Netlink {
    /// `ndmsg`: the family, the interface at 4, the state at 8, and the flags at 10.
    private static let neighborHeaderSize: Int = 12
    private static let addressAttribute: UInt16 = 1
    private static let timesAttribute: UInt16 = 3
    private static let incomplete: UInt16 = 0x01
    private static let probing: UInt16 = 0x10
    private static let failed: UInt16 = 0x20
    /// Reachable, stale, delayed or being probed.
    private static let resolved: UInt16 = 0x1E
    private static let useFlag: UInt8 = 0x01
    /// The unit of the times, which is 1 / USER_HZ.
    private static let tick: Duration = .milliseconds(10)

    /// Returns `nil` if the table cannot be read.
    package static func neighbors() -> [Neighbor]? {
        var neighbors: [Neighbor] = []
        let header = [UInt8](repeating: 0, count: neighborHeaderSize)
        let code = NetlinkRequest(type: UInt16(RTM_GETNEIGH), flags: NLM_F_DUMP, payload: header)
            .send(to: NETLINK_ROUTE) { if let entry = neighbor(in: $0) { neighbors.append(entry) } }
        return code == 0 ? neighbors : nil
    }

    /// Makes the kernel check whether a host responds. The result appears in the table.
    package static func probe(_ neighbor: Neighbor) {
        let isResolved = neighbor.state == .resolved
        var payload: [UInt8] = [UInt8(neighbor.key.address.isIPv4 ? AF_INET : AF_INET6), 0, 0, 0]
        payload += withUnsafeBytes(of: neighbor.key.interface) { Array($0) }
        payload += withUnsafeBytes(of: isResolved ? probing : 0) { Array($0) }
        payload += [isResolved ? 0 : useFlag, 0]
        payload += NetlinkAttributes.encode(addressAttribute, neighbor.key.address.bytes)
        let flags: Int32 = NLM_F_ACK | (isResolved ? NLM_F_REPLACE : NLM_F_CREATE)
        _ = NetlinkRequest(type: UInt16(RTM_NEWNEIGH), flags: flags, payload: payload)
            .send(to: NETLINK_ROUTE) { _ in }
    }

    private static func neighbor(in message: ArraySlice<UInt8>) -> Neighbor? {
        var attributes: [UInt16: ArraySlice<UInt8>] = [:]
        for (type, value) in NetlinkAttributes(message.dropFirst(neighborHeaderSize)) {
            attributes[type] = value
        }
        guard let interface = message.hostOrderInteger(at: 4, UInt32.self),
            let bits = message.hostOrderInteger(at: 8, UInt16.self),
            bits & (resolved | incomplete | failed) != 0,
            let address = attributes[addressAttribute].flatMap({ IPAddress(bytes: $0) }),
            let confirmed = attributes[timesAttribute]?.hostOrderInteger(at: 0, UInt32.self),
            let updated = attributes[timesAttribute]?.hostOrderInteger(at: 8, UInt32.self)
        else { return nil }
        let state: Neighbor.State =
            bits & resolved != 0 ? .resolved : bits & failed != 0 ? .failed : .resolving
        var neighbor = Neighbor(Neighbor.Key(address, interface: interface), state)
        neighbor.isBeingProbed = bits & (probing | incomplete) != 0
        neighbor.sinceConfirmation = tick * confirmed
        neighbor.sinceUpdate = tick * updated
        return neighbor
    }
}
