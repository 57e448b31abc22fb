import CLinux
import Glibc
import NetAddress

/// Delivers everything that is sent to one address and port to two given sockets, regardless of which
/// other sockets are bound there (BPF socket lookup).
///
/// The kernel removes the steering when this object is released or the process exits.
package final class SocketSteering: Sendable {
    private let link: Int32

    /// Steers the address of `datagrams`. Requires Linux 5.9, CAP_BPF and CAP_NET_ADMIN.
    ///
    /// - Parameter streams: accepts the TCP connections; it may listen on another port.
    package init(datagrams: DatagramSocket, streams: StreamListener) throws(SystemCallError) {
        let (address, udp, tcp) = (datagrams.localAddress, datagrams.descriptor, streams.descriptor)
        if let broker = kernelBroker.withLock({ $0 }) {
            link = try broker.steer(address, datagrams: udp, streams: tcp)
        } else {
            link = try Self.attach(address, datagrams: udp, streams: tcp)
        }
    }

    /// Returns a descriptor that keeps the steering in place until it is closed.
    package static func attach(
        _ address: SocketAddress, datagrams: Int32, streams: Int32
    ) throws(SystemCallError) -> Int32 {
        let bytes = address.ip.bytes
        let result = clinux_steer(bytes, Int32(bytes.count), address.port, datagrams, streams)
        guard result >= 0 else {
            throw SystemCallError("attach a BPF socket lookup program", code: result)
        }
        return result
    }

    deinit {
        close(link)
    }
}
