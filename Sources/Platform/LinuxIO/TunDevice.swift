import CLinux
import Glibc

/// One queue of a TUN interface, with segmentation offload enabled. Each IP packet is preceded by a
/// `virtio_net_hdr` (<linux/if_tun.h>, virtio 1.2 section 5.1.6).
package final class TunDevice: Sendable {
    package let descriptor: Int32
    /// The interface name that the kernel chose or accepted.
    package let name: String
    /// Whether the kernel supports UDP segmentation offload on the interface (Linux 6.2).
    package let offloadsUDP: Bool
    /// Whether the interface accepts coalesced packets with an offloaded checksum.
    package let acceptsCoalescedPackets: Bool
    /// See ``KernelVersion/deliversCoalescedOverlays``.
    package let acceptsCoalescedOverlays: Bool

    /// The transmit queue length, in packets. With small packets, the kernel's default of 500
    /// overflows within a sender's time slice of a few milliseconds. With large packets, the
    /// sender's socket buffer fills first.
    package static let queueLength = 2000

    /// The size of the `virtio_net_hdr` that precedes every packet.
    package static let headerCount = 10

    /// Creates the interface, or attaches another queue to one that this process created.
    ///
    /// - Parameters:
    ///   - name: At most 15 bytes. The kernel replaces `%d` with a number.
    ///   - multiQueue: Must be the same for all queues of an interface.
    package init(name: String, multiQueue: Bool = false) throws(SystemCallError) {
        let operation = "create interface \(name)"
        guard name.utf8.count < Int(IFNAMSIZ), !name.isEmpty else {
            throw SystemCallError(operation, code: EINVAL)
        }
        let broker = kernelBroker.withLock { $0 }
        let opened =
            if let broker { try broker.openTunDevice() } else { try Self.openControlDevice() }
        var field = [CChar](repeating: 0, count: Int(IFNAMSIZ))
        for (index, byte) in name.utf8.enumerated() { field[index] = CChar(bitPattern: byte) }
        var status = clinux_tun_attach(opened, &field, multiQueue ? 1 : 0)
        var hasUDP = true
        if status == 0 {
            status = clinux_tun_set_offload(opened, CLINUX_OFFLOAD_TCP_UDP)
            if status == -EINVAL {
                hasUDP = false
                status = clinux_tun_set_offload(opened, CLINUX_OFFLOAD_TCP)
            }
        }
        guard status == 0 else {
            close(opened)
            throw SystemCallError(operation, code: status)
        }
        descriptor = opened
        offloadsUDP = hasUDP
        acceptsCoalescedPackets = true
        acceptsCoalescedOverlays = KernelVersion.running.deliversCoalescedOverlays
        let spelled = field.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
        self.name = String(decoding: spelled, as: UTF8.self)
    }

    /// Returns a descriptor that is not attached to an interface yet.
    package static func openControlDevice() throws(SystemCallError) -> Int32 {
        let opened = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC)
        guard opened >= 0 else { throw SystemCallError("open /dev/net/tun") }
        return opened
    }

    /// Creates an interface with one queue per packet thread. The kernel steers a flow to the queue
    /// that last wrote a packet of that flow.
    ///
    /// - Parameter count: At least 1.
    package static func queues(
        of name: String, count: Int
    ) throws(SystemCallError) -> [TunDevice] {
        var queues = [try TunDevice(name: name, multiQueue: count > 1)]
        while queues.count < count {
            queues.append(try TunDevice(name: queues[0].name, multiQueue: true))
        }
        return queues
    }

    /// Sets whether the interface persists after its last descriptor is closed.
    package func setPersistent(_ isPersistent: Bool) throws(SystemCallError) {
        let status = clinux_tun_set_persistent(descriptor, isPersistent ? 1 : 0)
        guard status == 0 else {
            throw SystemCallError("set the persistence of interface \(name)", code: status)
        }
    }

    /// Takes ownership of a descriptor that carries whole packets with virtio headers, like a TUN
    /// queue. Another process may have opened it.
    package init(
        adopting descriptor: Int32, name: String, offloadsUDP: Bool,
        acceptsCoalescedPackets: Bool = true, acceptsCoalescedOverlays: Bool = false
    ) {
        self.acceptsCoalescedOverlays = acceptsCoalescedOverlays
        self.acceptsCoalescedPackets = acceptsCoalescedPackets
        self.descriptor = descriptor
        self.name = name
        self.offloadsUDP = offloadsUDP
    }

    deinit {
        close(descriptor)
    }

    /// An unretained handle for a packet loop. The caller must keep this object alive.
    package var queue: TunQueue { TunQueue(descriptor: descriptor) }
}

/// Reads and writes a ``TunDevice`` without reference counting.
package struct TunQueue: Sendable, BitwiseCopyable {
    package let descriptor: Int32

    /// A placeholder for a packet loop that has no interface.
    package static let absent = TunQueue(descriptor: -1)

    fileprivate init(descriptor: Int32) {
        self.descriptor = descriptor
    }

    /// Reads one header and packet. Returns the byte count or a negative errno (`-EAGAIN` if the
    /// queue is empty).
    package func read(into buffer: UnsafeMutablePointer<UInt8>, capacity: Int) -> Int {
        let count = Glibc.read(descriptor, buffer, capacity)
        return count >= 0 ? count : Int(-errno)
    }

    /// Writes one header and packet with writev(2). Returns the byte count or a negative errno.
    package func write(_ vectors: UnsafePointer<iovec>, count: Int) -> Int {
        let written = writev(descriptor, vectors, Int32(truncatingIfNeeded: count))
        return written >= 0 ? written : Int(-errno)
    }
}
