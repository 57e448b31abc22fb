import CNetlink
import Glibc
import NetAddress

/// Queries the peer endpoints of kernel WireGuard interfaces (generic netlink family "wireguard",
/// <linux/wireguard.h>).
package enum WireGuardPeers {
    private static let controlFamily: UInt16 = 16
    private static let getFamily: UInt8 = 3
    private static let familyName: UInt16 = 2
    private static let familyNumber: UInt16 = 1
    private static let getDevice: UInt8 = 0
    private static let deviceIndex: UInt16 = 1
    private static let devicePeers: UInt16 = 8
    private static let peerEndpoint: UInt16 = 4

    /// Returns the endpoint addresses of the interface's peers, or none if the query fails.
    package static func addresses(ofDevice index: UInt32) -> [IPAddress] {
        var family: UInt16?
        let name = NetlinkAttributes.encode(familyName, Array("wireguard".utf8) + [0])
        ask(controlFamily, getFamily, name, flags: NLM_F_ACK) { attributes in
            for (type, value) in attributes where type == familyNumber {
                family = value.hostOrderInteger(at: 0, UInt16.self)
            }
        }
        guard let family else { return [] }
        var found: [IPAddress] = []
        let device = NetlinkAttributes.encode(deviceIndex, withUnsafeBytes(of: index) { Array($0) })
        ask(family, getDevice, device, flags: NLM_F_DUMP) { found += addresses(in: $0) }
        return found
    }

    /// Returns the endpoint addresses in one message of a device dump.
    package static func addresses(in device: NetlinkAttributes) -> [IPAddress] {
        device.filter { $0.type == devicePeers }
            .flatMap { NetlinkAttributes($0.value) }
            .flatMap { NetlinkAttributes($0.value) }
            .filter { $0.type == peerEndpoint }
            .compactMap { address(in: $0.value) }
    }

    /// Parses a `sockaddr_in` or `sockaddr_in6`.
    private static func address(in socket: ArraySlice<UInt8>) -> IPAddress? {
        switch socket.hostOrderInteger(at: 0, UInt16.self).map({ Int32($0) }) {
        case AF_INET: IPAddress(bytes: socket.dropFirst(4).prefix(4))
        case AF_INET6: IPAddress(bytes: socket.dropFirst(8).prefix(16))?.unmapped
        default: nil
        }
    }

    /// Sends one request and calls `body` with the attributes of each message of the response.
    private static func ask(
        _ family: UInt16, _ command: UInt8, _ attributes: [UInt8], flags: Int32,
        _ body: (NetlinkAttributes) -> Void
    ) {
        _ = NetlinkRequest(type: family, flags: flags, payload: [command, 1, 0, 0] + attributes)
            .send(to: NETLINK_GENERIC) { body(NetlinkAttributes($0.dropFirst(4))) }
    }
}
