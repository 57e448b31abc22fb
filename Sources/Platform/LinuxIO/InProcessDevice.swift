import Glibc

/// A socket pair that replaces a TUN interface, without root or /dev/net/tun. The packet threads
/// use one end, and another part of this process uses the other.
///
/// Each packet is preceded by ``TunDevice/headerCount`` zero bytes. The buffers are bounded: when
/// one is full, a write fails with EAGAIN and the packet is dropped, as on a full interface queue.
package struct InProcessDevice: Sendable {
    /// The end that the packet threads use.
    package let device: TunDevice
    package let otherEnd: OwnedDescriptor

    /// The buffer size of each end, in bytes. For unprivileged users, net.core.wmem_max may lower
    /// it.
    package static let socketBufferBytes = 1 << 20

    package init(name: String) throws(SystemCallError) {
        var pair: [Int32] = [-1, -1]
        let flags = Int32(SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        // Preserves packet boundaries without SOCK_DGRAM's limit on the queue length.
        let type = Int32(SOCK_SEQPACKET.rawValue) | flags
        guard socketpair(AF_UNIX, type, 0, &pair) == 0 else {
            throw SystemCallError("create an in-process interface")
        }
        for end in pair {
            setOption(end, SOL_SOCKET, SO_SNDBUF, Int32(InProcessDevice.socketBufferBytes))
        }
        device = TunDevice(
            adopting: pair[0], name: name, offloadsUDP: false, acceptsCoalescedPackets: false)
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
