import Glibc

/// A device without a network interface: packet threads have one end, and something in this process has the
/// other. It needs no root and no /dev/net/tun.
///
/// Each end passes whole packets behind a header of ``TunDevice/headerCount`` bytes that is zero. What one
/// end has not read yet is bounded; beyond it writing fails with EAGAIN, and the packet is lost as on a full
/// device.
package struct InProcessDevice: Sendable {
    /// For the packet threads.
    package let device: TunDevice
    package let otherEnd: OwnedDescriptor

    /// Bytes of packets that wait for the reader of an end. The kernel gives ordinary users less where
    /// net.core.wmem_max says so.
    package static let waitingBytes = 1 << 20

    package init(name: String) throws(SystemCallError) {
        var pair: [Int32] = [-1, -1]
        let flags = Int32(SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        // Packets keep their bounds, and their number is not limited as with SOCK_DGRAM.
        let type = Int32(SOCK_SEQPACKET.rawValue) | flags
        guard socketpair(AF_UNIX, type, 0, &pair) == 0 else {
            throw SystemCallError("create an in-process interface")
        }
        for end in pair {
            var size = Int32(InProcessDevice.waitingBytes)
            setsockopt(end, SOL_SOCKET, SO_SNDBUF, &size, socklen_t(MemoryLayout<Int32>.size))
        }
        device = TunDevice(
            adopting: pair[0], name: name, offloadsUDP: false, takesJoinedPackets: false)
        otherEnd = OwnedDescriptor(pair[1])
    }
}

/// A file descriptor that is closed with its last reference.
package final class OwnedDescriptor: Sendable {
    package let number: Int32

    init(_ number: Int32) {
        self.number = number
    }

    deinit {
        close(number)
    }
}
