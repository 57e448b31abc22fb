import CLinux
import Glibc
import LinuxIO
import NetAddress

/// Sends 64-byte datagrams in one burst per millisecond, never exceeding the requested rate.
///
/// It sends 64 datagrams per system call on a connected socket, to leave most of the CPU to the
/// VPN. Datagrams that do not fit into their millisecond are skipped.
enum DatagramSource {
    static let size = 64

    static func run(to destination: SocketAddress, perSecond: Int, seconds: Int, flows: Int) throws
    {
        guard flows == 1 else {
            return try run(to: destination, perSecond: perSecond, seconds: seconds, ports: flows)
        }
        let socket = try UDPSocket(port: 0)
        try socket.connect(to: destination)
        let bytes = UnsafeMutablePointer<UInt8>.allocate(capacity: size)
        bytes.initialize(repeating: 0x5A, count: size)
        var message = clinux_outgoing()
        message.bytes = UnsafePointer(bytes)
        message.count = UInt32(size)
        let messages = [clinux_outgoing](repeating: message, count: Int(CLINUX_SEND_LIMIT))
        let sent = pace(perSecond: perSecond, seconds: seconds) { count in
            messages.withUnsafeBufferPointer { buffer in
                guard let start = buffer.baseAddress else { return 0 }
                return max(0, socket.endpoint.send(start, count: count))
            }
        }
        print("{\"sent\": \(sent), \"seconds\": \(seconds)}")
    }

    /// Sends each datagram from the next of many source ports, through a raw IPv4 socket.
    private static func run(
        to destination: SocketAddress, perSecond: Int, seconds: Int, ports: Int
    ) throws {
        let raw = socket(AF_INET, Int32(SOCK_RAW.rawValue), Int32(IPPROTO_UDP))
        guard raw >= 0, case .v4(let number) = destination.ip, ports <= 30_000 else {
            throw ToolUsageError(description: "FLOWS needs root and IPv4, and is at most 30000")
        }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = number.bigEndian
        let status = withUnsafeBytes(of: &address) {
            connect(raw, $0.bindMemory(to: sockaddr.self).baseAddress, socklen_t($0.count))
        }
        guard status == 0 else { throw ToolUsageError(description: "no route to \(destination)") }
        // The UDP header, without a checksum, and the payload.
        var words = [0, destination.port.bigEndian, UInt16(8 + size).bigEndian, 0]
        words += repeatElement(0x5A5A, count: size / 2)
        var flow = 0
        let sent = pace(perSecond: perSecond, seconds: seconds) { count in
            (0..<count).count { _ in
                flow = (flow + 1) % ports
                words[0] = UInt16(30_000 + flow).bigEndian
                return send(raw, words, 8 + size, 0) > 0
            }
        }
        print("{\"sent\": \(sent), \"seconds\": \(seconds)}")
    }

    /// Calls `body` with bursts of up to 64 at the given rate, and returns the sum of its results.
    static func pace(perSecond: Int, seconds: Int, _ body: (Int) -> Int) -> Int {
        let start = SystemClock.bootNanoseconds()
        let end = start + UInt64(seconds) * 1_000_000_000
        var sent = 0
        var due = start
        var owed = 0
        while due < end {
            // Whole datagrams per millisecond, the rest carried over.
            owed += perSecond
            var count = owed / 1000
            owed %= 1000
            due += 1_000_000
            while count > 0, SystemClock.bootNanoseconds() < due {
                let burst = min(count, Int(CLINUX_SEND_LIMIT))
                sent += body(burst)
                count -= burst
            }
            let now = SystemClock.bootNanoseconds()
            if now < due {
                var pause = timespec(tv_sec: 0, tv_nsec: Int(due - now))
                nanosleep(&pause, nil)
            } else {
                // Behind schedule: skip the missed milliseconds.
                due = max(due, now - (now - start) % 1_000_000)
            }
        }
        return sent
    }
}

/// Prints "ready", then counts the datagrams at a port until it has been idle for 300 ms.
///
/// It requests a 16 MiB buffer and, like a typical application, does not use UDP_GRO.
enum DatagramSink {
    static func run(port: Int) throws {
        let socket = try UDPSocket(port: UInt16(port), bufferBytes: 16 << 20)
        var off: Int32 = 0
        setsockopt(socket.descriptor, Int32(IPPROTO_UDP), 104, &off, 4)
        let slots = Int(CLINUX_RECEIVE_LIMIT)
        let capacity = 2048
        let memory = UnsafeMutablePointer<UInt8>.allocate(capacity: slots * capacity)
        let messages = UnsafeMutablePointer<clinux_incoming>.allocate(capacity: slots)
        messages.initialize(repeating: clinux_incoming(), count: slots)
        for index in 0..<slots {
            messages[index].bytes = memory + index * capacity
            messages[index].capacity = UInt32(capacity)
        }
        print("ready")
        fflush(nil)
        var received = 0
        var entry = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
        // Wait longer for the first datagram, to let the sender start.
        while poll(&entry, 1, received == 0 ? 5000 : 300) > 0 {
            while true {
                let count = socket.endpoint.receive(messages, count: slots)
                if count <= 0 { break }
                for index in 0..<count where messages[index].count == DatagramSource.size {
                    received += 1
                }
            }
        }
        print("{\"received\": \(received)}")
    }
}
