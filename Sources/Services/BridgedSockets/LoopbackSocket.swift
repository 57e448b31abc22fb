import LinuxIO
import NetAddress

/// A socket that is connected to the packet threads, which use its address as a remote end's virtual
/// address.
struct LoopbackSocket {
    let socket: UDPSocket
    let address: SocketAddress

    /// - Parameter port: the packet threads' port.
    init(on host: IPAddress, toPort port: UInt16) throws(SystemCallError) {
        socket = try UDPSocket(port: 0, on: host, bufferBytes: 1 << 20)
        try socket.connect(to: SocketAddress(ip: .v4(0x7F00_0001), port: port))
        address = SocketAddress(ip: host, port: socket.port)
    }
}
