import CLinux
import NetAddress

/// Consecutive datagrams in one buffer, which GSO and GRO move with one system call. All but the
/// last have the same size.
package struct DatagramRun {
    fileprivate let bytes: UnsafeBufferPointer<UInt8>
    fileprivate let segmentSize: Int

    package func forEachDatagram(_ body: (UnsafeBufferPointer<UInt8>) -> Void) {
        for start in stride(from: 0, to: bytes.count, by: max(segmentSize, 1)) {
            body(UnsafeBufferPointer(rebasing: bytes[start...].prefix(segmentSize)))
        }
    }
}

/// Combines datagrams into runs, and sends them on a connected socket.
package struct DatagramRunWriter {
    private let socket: UDPSocket
    private var bytes: [UInt8] = []
    private var segmentSize: Int = 0

    /// The kernel's UDP_MAX_SEGMENTS, and the largest UDP payload.
    private static let segmentLimit: Int = 64
    private static let byteLimit: Int = 65_507

    package init(_ socket: UDPSocket) {
        self.socket = socket
    }

    /// Queues `datagram` until its run ends, or until ``flush()``.
    package mutating func write(_ datagram: ArraySlice<UInt8>) {
        let limit = min(Self.byteLimit, Self.segmentLimit * segmentSize)
        if datagram.count > segmentSize || bytes.count + datagram.count > limit { flush() }
        if bytes.isEmpty { segmentSize = datagram.count }
        bytes += datagram
        if datagram.count < segmentSize { flush() }
    }

    package mutating func flush() {
        guard !bytes.isEmpty else { return }
        bytes.withUnsafeBufferPointer {
            socket.send(DatagramRun(bytes: $0, segmentSize: segmentSize), to: nil)
        }
        bytes.removeAll(keepingCapacity: true)
    }
}

extension UDPSocket {
    /// Calls `body` for each pending run, up to 64 runs or about 128 KiB, so that other sockets get
    /// their turn.
    package func receiveRuns(_ body: (DatagramRun, SocketAddress) -> Void) {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 65_536) { room in
            var total = 0
            for _ in 0..<64 where total < 128 << 10 {
                var message = clinux_incoming()
                message.bytes = room.baseAddress
                message.capacity = UInt32(room.count)
                guard endpoint.receive(&message, count: 1) == 1 else { return }
                guard message.is_truncated == 0 else { continue }
                let bytes = UnsafeBufferPointer(rebasing: room.prefix(Int(message.count)))
                total += bytes.count
                body(
                    DatagramRun(bytes: bytes, segmentSize: Int(message.segment)),
                    message.from.socketAddress)
            }
        }
    }

    /// Sends a run, as single datagrams if the route has no GSO. What the kernel rejects is dropped.
    ///
    /// - Parameter destination: `nil` on a connected socket.
    package func send(_ run: DatagramRun, to destination: SocketAddress?) {
        guard !send(run.bytes, segmentSize: run.segmentSize, to: destination),
            run.bytes.count > run.segmentSize
        else { return }
        run.forEachDatagram { _ = send($0, segmentSize: 0, to: destination) }
    }
}
