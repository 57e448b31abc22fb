import DNS
import Glibc
import LinuxIO
import MeshBase
import NetAddress

/// The pairing sockets, one per available address family.
///
/// They use a dedicated port with the multicast DNS groups, which switches flood to all ports.
final class PairingNetwork {
    /// The port on which a new machine listens, above Linux's ephemeral range.
    static let port: UInt16 = 61_271

    private let sockets: [DatagramSocket]
    private let netlink: Netlink?

    /// - Parameter port: 0 for an ephemeral port.
    init(port: UInt16) throws(SystemCallError) {
        var sockets: [DatagramSocket] = []
        var problem: SystemCallError?
        for any in [IPAddress.v4(0), .v6(0, 0)] {
            do throws(SystemCallError) {
                let socket = try DatagramSocket(boundTo: SocketAddress(ip: any, port: port))
                socket.configureForMulticast()
                sockets.append(socket)
            } catch {
                // A missing family is acceptable, but a port that is in use is fatal.
                if problem == nil || error.isAddressInUse { problem = error }
            }
        }
        if let problem, sockets.isEmpty || problem.isAddressInUse { throw problem }
        self.sockets = sockets
        netlink = try? Netlink()
    }

    /// Joins the groups on every interface. Call it again to include new interfaces.
    func joinGroups() {
        for interface in interfaces {
            for socket in sockets { try? socket.join(group(of: socket), on: interface) }
        }
    }

    /// Multicasts to all local networks.
    func sendToGroups(_ bytes: [UInt8]) {
        for interface in interfaces {
            for socket in sockets {
                let group = group(of: socket)
                let scope = group.isIPv4 ? 0 : interface
                let address = SocketAddress(ip: group, port: PairingNetwork.port, scope: scope)
                socket.send(bytes, to: address, interface: interface)
            }
        }
    }

    func send(_ bytes: [UInt8], to address: SocketAddress) {
        for socket in sockets where socket.localAddress.ip.isIPv4 == address.ip.isIPv4 {
            socket.send(bytes, to: address)
        }
    }

    private var interfaces: [UInt32] {
        ((try? netlink?.multicastInterfaces()) ?? []).map(\.index)
    }

    private func group(of socket: DatagramSocket) -> IPAddress {
        IPFamily(socket.localAddress.ip).mdnsGroup
    }

    /// Waits up to one second for datagrams, `input`, a signal or the deadline.
    ///
    /// - Returns: the received datagrams, and whether `input` is readable.
    func wait(until deadline: BootInstant?, input: Int32? = nil)
        -> (datagrams: [ReceivedDatagram], hasInput: Bool)
    {
        let rest = deadline.map { $0 - SystemClock.boot() } ?? .seconds(1)
        let nanoseconds = min(max(rest, .zero), .seconds(1)).clampedNanoseconds
        var entries = sockets.map { pollfd(fd: $0.descriptor, events: Int16(POLLIN), revents: 0) }
        entries.append(pollfd(fd: input ?? -1, events: Int16(POLLIN), revents: 0))
        guard poll(&entries, nfds_t(entries.count), Int32(nanoseconds / 1_000_000 + 1)) > 0 else {
            return ([], false)
        }
        var datagrams: [ReceivedDatagram] = []
        for socket in sockets {
            for _ in 0..<PairingNetwork.burst {
                guard case .datagram(let datagram) = socket.receive() else { break }
                datagrams.append(datagram)
            }
        }
        return (datagrams, entries.last?.revents != 0)
    }

    /// Datagrams read per batch.
    private static let burst = 64
}
