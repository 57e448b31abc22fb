import Glibc
import Synchronization

/// Detects that this virtual machine has resumed from a snapshot with memory, so that another
/// instance may have the same keys, nonces and generators.
///
/// The kernel has reseeded its own generator by then. It writes a line to its log, and some
/// kernels also send a uevent. The watch uses whichever it can open.
package final class VMGenerationWatch: Sendable {
    private let events: Int32
    private let log: Int32

    private static let reservedLog: Atomic<Int32> = Atomic(-1)
    /// NETLINK_KOBJECT_UEVENT in netlink(7).
    private static let ueventProtocol: Int32 = 15
    /// Bounds the work per call. Unread messages keep a descriptor readable.
    private static let batchSize: Int = 256

    /// Opens the kernel log for the watches of a process that is about to drop its privileges.
    package static func reserveKernelLog() { reservedLog.store(openLog(), ordering: .releasing) }

    package init() {
        let reserved = Self.reservedLog.load(ordering: .acquiring)
        log = reserved < 0 ? Self.openLog() : fcntl(reserved, F_DUPFD_CLOEXEC, 0)
        events = Self.openEvents()
    }

    deinit { for descriptor in descriptors { close(descriptor) } }

    /// When one is readable, call ``takeChange()``.
    package var descriptors: [Int32] { [events, log].filter { $0 >= 0 } }

    /// Reads pending messages without blocking, and returns whether the generation has changed.
    package func takeChange() -> Bool {
        let hasEvent = drain(events, matching: Self.isChange(uevent:))
        return drain(log, matching: Self.isChange(logRecord:)) || hasEvent
    }

    package static func isChange(uevent: ArraySlice<UInt8>) -> Bool {
        uevent.split(separator: 0).contains { $0.elementsEqual("NEW_VMGENID=1".utf8) }
    }

    /// A record is `FIELDS;TEXT`. Other lines can quote any text, so only its start counts.
    package static func isChange(logRecord: ArraySlice<UInt8>) -> Bool {
        logRecord.drop { $0 != UInt8(ascii: ";") }
            .starts(with: ";random: crng reseeded due to virtual machine fork".utf8)
    }

    private func drain(_ descriptor: Int32, matching isChange: (ArraySlice<UInt8>) -> Bool) -> Bool
    {
        var buffer = [UInt8](repeating: 0, count: 8_192)
        var hasChanged = false
        for _ in 0..<Self.batchSize where descriptor >= 0 {
            let count = read(descriptor, &buffer, buffer.count)
            // Lost uevents may have included the change. Lost log lines (EPIPE) do not count,
            // because any host can cause them where a firewall logs packets.
            guard count > 0 else { return hasChanged || count < 0 && errno == ENOBUFS }
            if isChange(buffer[..<count]) { hasChanged = true }
        }
        return hasChanged
    }

    private static func openLog() -> Int32 {
        let descriptor = open("/dev/kmsg", O_RDONLY | O_NONBLOCK | O_CLOEXEC)
        guard descriptor >= 0 else { return -1 }
        // Containers replace the device with /dev/null or a console, which must not be read.
        var device = stat()
        guard fstat(descriptor, &device) == 0, device.st_rdev == 1 << 8 | 11 else {
            close(descriptor)
            return -1
        }
        lseek(descriptor, 0, SEEK_END)
        return descriptor
    }

    private static func openEvents() -> Int32 {
        let type = Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = socket(AF_NETLINK, type, ueventProtocol)
        guard descriptor >= 0 else { return -1 }
        // A sockaddr_nl for multicast group 1, to which the kernel sends.
        var address: (family: UInt16, padding: UInt16, port: UInt32, groups: UInt32) = (
            UInt16(AF_NETLINK), 0, 0, 1
        )
        let status = withUnsafeBytes(of: &address) {
            bind(
                descriptor, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self),
                socklen_t($0.count))
        }
        guard status == 0 else {
            close(descriptor)
            return -1
        }
        return descriptor
    }
}
