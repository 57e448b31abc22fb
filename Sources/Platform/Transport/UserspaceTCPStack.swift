import CLwIP
import Glibc
import NetAddress

/// A userspace TCP stack (lwIP) that converts between IP packets and streams, for a machine without
/// a mesh interface.
///
/// A process can have only one at a time. The stack and its streams are not thread-safe.
package final class UserspaceTCPStack {
    package enum Problem: Error, Hashable, Sendable {
        case otherVersion
        /// The binary was built without lwIP.
        case notBuilt
        case inUse
    }

    /// Initialized last, so that a failed initializer does not run `deinit` and stop another stack.
    private let device: Int32

    /// The packets to process before serving the streams again.
    private static let packetsPerRound: Int32 = 256
    /// Incoming connections in their handshake. lwIP searches them linearly for every packet.
    package static let halfOpenLimit = 512
    /// The half-open limit for one address, equal to the connections that the served ports accept.
    package static let halfOpenLimitPerAddress = 128
    /// The limit on closed connections that are still delivering up to a window of data. TIME-WAIT
    /// has the same limit.
    package static let closingLimit = 256

    /// - Parameters:
    ///   - device: A non-blocking descriptor that carries whole packets. It must outlive the stack.
    ///   - headerCount: The size of the ignored header before each packet.
    ///   - seed: A random value.
    package init(device: Int32, headerCount: Int, mtu: Int, seed: UInt32) throws(Problem) {
        let limits = clwip_limits(
            half_open: UInt32(Self.halfOpenLimit),
            half_open_per_address: UInt32(Self.halfOpenLimitPerAddress),
            closing: UInt32(Self.closingLimit))
        switch clwip_start(device, UInt32(headerCount), UInt32(mtu), seed, limits) {
        case 0: break
        case -ENOSYS: throw .notBuilt
        case -EBUSY: throw .inUse
        default: throw .otherVersion
        }
        self.device = device
    }

    deinit { clwip_stop() }

    /// Sets the local addresses, and closes the connections on previous ones.
    package func setAddresses(ipv4: IPAddress?, ipv6: IPAddress) {
        clwip_set_addresses(ipv4?.bytes, ipv6.bytes)
    }

    /// Processes pending packets and timers.
    ///
    /// - Returns: The milliseconds until the next call, unless a packet arrives.
    package func work() -> Int32 {
        let count = clwip_receive(UserspaceTCPStack.packetsPerRound)
        let pause = clwip_work()
        return count == UserspaceTCPStack.packetsPerRound ? 0 : pause
    }

    /// Returns how many connections were evicted at each limit since the last call.
    package func takeEvictions() -> (halfOpen: Int, closing: Int) {
        let evictions = clwip_take_evictions()
        return (Int(evictions.half_open), Int(evictions.closing))
    }

    /// Starts connecting. Returns `nil` for this machine's own address.
    package func connect(to target: SocketAddress, token: UInt64) -> UserspaceTCPStream? {
        let bytes = target.ip.bytes
        return clwip_connect(bytes, bytes.count, target.port, token).map(UserspaceTCPStream.init)
    }

    /// Listens on a port. Accepted streams have no token yet.
    package func listen(on port: UInt16) -> Bool { clwip_listen(port) == 0 }

    /// Returns the next stream that has changed since it was last returned, or `nil`.
    package func nextChanged() -> UserspaceTCPStream? { clwip_next().map(UserspaceTCPStream.init) }
}

/// A TCP connection of a ``UserspaceTCPStack``. It is invalid after ``end()``.
package struct UserspaceTCPStream {
    private let stream: UnsafeMutablePointer<clwip_stream>

    fileprivate init(_ stream: UnsafeMutablePointer<clwip_stream>) {
        self.stream = stream
    }

    /// Set by the owner. 0 for an incoming stream that has no owner yet.
    package var token: UInt64 {
        get { stream.pointee.token }
        nonmutating set { stream.pointee.token = newValue }
    }

    /// The local port of an incoming stream; 0 for an outgoing stream.
    package var servedPort: UInt16 { stream.pointee.served_port }
    package var isConnected: Bool { stream.pointee.is_connected }
    /// The peer has sent a FIN. Earlier data may still be unread.
    package var hasEnded: Bool { stream.pointee.has_ended }
    package var hasFailed: Bool { stream.pointee.has_failed }
    package var wasRefused: Bool { stream.pointee.was_refused }

    /// The received data. It is valid until the stack runs again.
    package var unread: UnsafeBufferPointer<UInt8> {
        var count = 0
        let start = clwip_unread(stream, &count)
        return UnsafeBufferPointer(start: start, count: count)
    }

    /// Discards the first `count` bytes of ``unread``, which opens the receive window.
    package func consume(_ count: Int) { clwip_consume(stream, count) }

    /// The number of bytes that ``write(_:)`` accepts now.
    package var room: Int { clwip_room(stream) }

    /// Whether the connection is open and the peer has acknowledged every byte that was written.
    package var isAcknowledged: Bool { clwip_is_acknowledged(stream) }

    /// Sends bytes. Returns whether they were accepted.
    package func write(_ bytes: UnsafeBufferPointer<UInt8>) -> Bool {
        guard !bytes.isEmpty else { return true }
        defer { clwip_flush(stream) }
        return clwip_write(stream, bytes.baseAddress, bytes.count)
    }

    /// Half-closes the connection with a FIN.
    package func shutdownWrite() { clwip_shut(stream) }

    /// Frees the stream. Resets the connection unless both ends have finished sending.
    package func end() { clwip_end(stream) }
}
