import DNS
import LinuxIO
import MeshBase
import NetAddress

/// The multicast DNS sockets: port 5353 in both families, shared with the machine's other
/// responders. The control loop watches ``descriptors``.
package final class MulticastService {
    private let sockets: [IPFamily: DatagramSocket]
    private var memberships: Set<Membership> = []
    /// Why a family's socket could not be opened.
    package let problems: [SystemCallError]

    private struct Membership: Hashable {
        let interface: UInt32
        let family: IPFamily
    }

    /// One datagram at port 5353.
    package struct Packet: Sendable {
        package let bytes: [UInt8]
        package let source: SocketAddress
        package let interface: UInt32
        /// Whether the datagram was multicast rather than unicast.
        package let toGroup: Bool
    }

    /// Datagrams read per batch, so that a flood on the LAN does not starve the tunnels.
    private static let burst = 64
    /// RFC 6762 section 17.
    private static let maximumDatagram = 9000

    /// Opens a socket for each available address family.
    ///
    /// - Throws: if none can be opened.
    package init() throws(SystemCallError) {
        var sockets: [IPFamily: DatagramSocket] = [:]
        var problems: [SystemCallError] = []
        for family in IPFamily.allCases {
            let any: IPAddress = family == .ipv4 ? .v4(0) : .v6(0, 0)
            do throws(SystemCallError) {
                let address = SocketAddress(ip: any, port: MulticastDNS.port)
                let socket = try DatagramSocket(boundTo: address, sharesPort: true)
                socket.configureForMulticast()
                sockets[family] = socket
            } catch {
                problems.append(error)
            }
        }
        if sockets.isEmpty, let problem = problems.first { throw problem }
        self.sockets = sockets
        self.problems = problems
    }

    /// Readable when ``receive()`` has packets.
    package var descriptors: [Int32] {
        IPFamily.allCases.compactMap { sockets[$0]?.descriptor }
    }

    /// Joins the group on exactly these interfaces. A failed join (the kernel allows 20 per socket)
    /// is retried on the next call.
    package func join(_ interfaces: [DiscoveryInterface]) {
        var wanted: Set<Membership> = []
        for interface in interfaces {
            for family in interface.families {
                wanted.insert(Membership(interface: interface.index, family: family))
            }
        }
        for membership in memberships.subtracting(wanted) {
            sockets[membership.family]?.leave(
                membership.family.mdnsGroup, on: membership.interface)
        }
        memberships.formIntersection(wanted)
        for membership in wanted.subtracting(memberships) {
            guard let socket = sockets[membership.family],
                (try? socket.join(membership.family.mdnsGroup, on: membership.interface)) != nil
            else { continue }
            memberships.insert(membership)
        }
    }

    /// Returns the pending packets without blocking.
    package func receive() -> [Packet] {
        var packets: [Packet] = []
        for family in IPFamily.allCases {
            guard let socket = sockets[family] else { continue }
            for _ in 0..<MulticastService.burst {
                let outcome = socket.receive(limit: MulticastService.maximumDatagram)
                guard case .datagram(let datagram) = outcome else { break }
                packets.append(
                    Packet(
                        bytes: datagram.bytes, source: datagram.source,
                        interface: datagram.interface,
                        toGroup: datagram.destination == family.mdnsGroup))
            }
        }
        return packets
    }

    /// Sends from port 5353. A datagram that the kernel rejects is dropped.
    package func send(_ bytes: [UInt8], to destination: DiscoveryDestination) {
        switch destination {
        case .multicast(let interface, let family):
            let scope = family == .ipv6 ? interface : 0
            let group = SocketAddress(ip: family.mdnsGroup, port: MulticastDNS.port, scope: scope)
            sockets[family]?.send(bytes, to: group, interface: interface)
        case .unicast(let peer, let interface):
            sockets[IPFamily(peer.ip)]?.send(bytes, to: peer, interface: interface)
        }
    }
}
