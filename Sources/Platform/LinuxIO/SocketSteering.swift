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
        let address = datagrams.localAddress
        let bytes = address.ip.bytes
        let result = clinux_steer(
            bytes, Int32(bytes.count), address.port, datagrams.descriptor, streams.descriptor)
        guard result >= 0 else {
            throw SystemCallError("attach a BPF socket lookup program", code: result)
        }
        link = result
    }

    deinit {
        close(link)
    }
}
