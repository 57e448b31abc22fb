import Glibc
import NetAddress

/// Captures the IPv4 packets from one address that pass the machine's firewall, even if no process
/// is listening. A raw socket receives its copy after the input chains (raw(7)).
package final class AcceptedPacketCapture: Sendable {
    private let descriptor: Int32

    /// - Parameters:
    ///   - transport: The IP protocol number.
    ///   - address: The local address.
    ///   - source: The only source address to capture.
    /// - Throws: If the process lacks CAP_NET_RAW.
    package init(
        of transport: UInt8, to address: IPAddress, from source: IPAddress
    ) throws(SystemCallError) {
        let operation = "monitor the packets that the firewall accepts"
        let flags = Int32(SOCK_RAW.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let opened = socket(AF_INET, flags, Int32(transport))
        guard opened >= 0 else { throw SystemCallError(operation) }
        var own = KernelAddress(SocketAddress(ip: address, port: 0))
        var other = KernelAddress(SocketAddress(ip: source, port: 0))
        guard own.withPointer({ bind(opened, $0, $1.pointee) }) == 0,
            other.withPointer({ connect(opened, $0, $1.pointee) }) == 0
        else {
            throw SystemCallError(operation, closing: opened)
        }
        descriptor = opened
    }

    deinit {
        close(descriptor)
    }

    /// Returns the first 128 bytes of the next packet, including its IP header, or `nil` if there
    /// is none.
    package func next() -> [UInt8]? {
        var length = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: 128) { buffer, count in
            length = recv(descriptor, buffer.baseAddress, buffer.count, Int32(MSG_DONTWAIT))
            count = max(length, 0)
        }
        return length > 0 ? bytes : nil
    }
}
