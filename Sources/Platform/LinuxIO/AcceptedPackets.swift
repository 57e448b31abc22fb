import Glibc
import NetAddress

/// Sees the IPv4 packets from one address that get through the machine's firewall, whether or not a
/// program waits for them: the kernel copies them behind the input chains (raw(7)).
package final class AcceptedPackets: Sendable {
    private let descriptor: Int32

    /// - Parameters:
    ///   - transport: the number of the transport protocol.
    ///   - address: of this machine.
    ///   - source: of the only sender that counts.
    /// - Throws: without CAP_NET_RAW.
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
            let failure = SystemCallError(operation)
            close(opened)
            throw failure
        }
        descriptor = opened
    }

    deinit {
        close(descriptor)
    }

    /// The next packet with its IP header, cut behind 128 bytes; `nil` when none has come.
    package func next() -> [UInt8]? {
        var length = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: 128) { buffer, count in
            length = recv(descriptor, buffer.baseAddress, buffer.count, Int32(MSG_DONTWAIT))
            count = max(length, 0)
        }
        return length > 0 ? bytes : nil
    }
}
