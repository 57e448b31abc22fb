import CLinux
import Glibc
import NetAddress

/// A non-blocking TCP listener of one family.
package final class StreamListener: Sendable {
    package let descriptor: Int32
    package let localAddress: SocketAddress

    /// - Parameters:
    ///   - device: The only interface to accept connections on, or `nil` for all.
    ///   - firewallMark: The SO_MARK of every packet of its connections, or 0 for none.
    package init(
        boundTo address: SocketAddress, device: String? = nil, backlog: Int32 = 64,
        firewallMark: UInt32 = 0
    ) throws(SystemCallError) {
        let operation = "listen on TCP \(address)"
        let opened = try openBound(
            SOCK_STREAM, to: address, device: device, sharesPort: false, operation: operation)
        setMark(firewallMark, of: opened)
        guard listen(opened, backlog) == 0 else {
            throw SystemCallError(operation, closing: opened)
        }
        descriptor = opened
        localAddress = boundAddress(opened) ?? address
    }

    deinit {
        close(descriptor)
    }

    /// Accepts one pending connection. Returns `nil` if there is none.
    ///
    /// - Throws: If the process or the machine is out of descriptors or memory. The connection
    ///   stays pending, so the listener stays readable. See ``EventLoop``.
    package func accept() throws(SystemCallError) -> (
        connection: StreamSocket, peer: SocketAddress
    )? {
        var source = KernelAddress()
        let accepted = source.withPointer { Glibc.accept(descriptor, $0, $1) }
        guard accepted >= 0 else {
            guard [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(errno) else { return nil }
            throw SystemCallError("accept a connection on TCP \(localAddress)")
        }
        let connection = StreamSocket(adopting: accepted)
        guard let peer = source.socketAddress else { return nil }
        return (connection, peer)
    }
}

/// A non-blocking TCP connection.
package final class StreamSocket: Sendable {
    package let descriptor: Int32

    /// Starts to connect; the socket becomes writable when that succeeded or failed.
    ///
    /// - Parameters:
    ///   - firewallMark: SO_MARK of every packet; 0 for none.
    ///   - segmentLimit: the maximum segment size in both directions; `nil` for the route's.
    package init(
        connectingTo peer: SocketAddress, firewallMark: UInt32 = 0, segmentLimit: Int32? = nil
    ) throws(SystemCallError) {
        let flags = Int32(SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let opened = socket(peer.family, Int32(SOCK_STREAM.rawValue) | flags, 0)
        guard opened >= 0 else { throw SystemCallError("open a TCP socket") }
        setMark(firewallMark, of: opened)
        if let segmentLimit { setOption(opened, Int32(IPPROTO_TCP), TCP_MAXSEG, segmentLimit) }
        var target = KernelAddress(peer)
        let status = target.withPointer { connect(opened, $0, $1.pointee) }
        guard status == 0 || errno == EINPROGRESS else {
            throw SystemCallError("connect TCP to \(peer)", closing: opened)
        }
        descriptor = opened
        setOption(opened, Int32(IPPROTO_TCP), TCP_NODELAY, 1)
    }

    fileprivate init(adopting descriptor: Int32) {
        self.descriptor = descriptor
        _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        setOption(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, 1)
    }

    deinit {
        close(descriptor)
    }

    package enum Outcome: Hashable, Sendable {
        /// The number of bytes transferred.
        case moved(Int)
        case wouldBlock
        /// End of stream.
        case ended
        case failed(Int32)
    }

    /// Appends at most `limit` bytes that have arrived to `buffer`.
    package func receive(into buffer: inout [UInt8], limit: Int) -> Outcome {
        var outcome = Outcome.wouldBlock
        let chunk = [UInt8](unsafeUninitializedCapacity: limit) { room, count in
            let got = recv(descriptor, room.baseAddress, limit, Int32(MSG_DONTWAIT))
            count = max(got, 0)
            outcome = StreamSocket.outcome(of: got)
        }
        if case .moved(0) = outcome { return .ended }
        buffer.append(contentsOf: chunk)
        return outcome
    }

    /// Sends as much of `bytes` as the kernel accepts without blocking.
    package func send(_ bytes: ArraySlice<UInt8>) -> Outcome {
        bytes.withUnsafeBufferPointer { send($0) }
    }

    /// Reads available bytes into `room`.
    package func receive(into room: UnsafeMutableBufferPointer<UInt8>) -> Outcome {
        guard !room.isEmpty else { return .wouldBlock }
        let got = recv(descriptor, room.baseAddress, room.count, Int32(MSG_DONTWAIT))
        return got == 0 ? .ended : StreamSocket.outcome(of: got)
    }

    /// Sends as much of `bytes` as the kernel accepts without blocking.
    package func send(_ bytes: UnsafeBufferPointer<UInt8>) -> Outcome {
        let flags = Int32(MSG_DONTWAIT | MSG_NOSIGNAL)
        return StreamSocket.outcome(
            of: Glibc.send(descriptor, bytes.baseAddress, bytes.count, flags))
    }

    private static func outcome(of result: Int) -> Outcome {
        if result >= 0 { return .moved(result) }
        let code = errno
        return code == EAGAIN || code == EINTR ? .wouldBlock : .failed(code)
    }
}

extension StreamSocket {
    /// Fails the connection when sent data stays unacknowledged for `limit` (TCP_USER_TIMEOUT).
    package func setAcknowledgmentLimit(_ limit: Duration) {
        let milliseconds = Int32(clamping: limit.components.seconds * 1_000)
        setOption(descriptor, Int32(IPPROTO_TCP), TCP_USER_TIMEOUT, milliseconds)
    }

    /// Accepts no more data while the kernel has `bytes` that it has not sent (TCP_NOTSENT_LOWAT).
    /// Data in flight does not count, so this does not limit the throughput.
    package func setUnsentLimit(_ bytes: Int32) {
        setOption(descriptor, Int32(IPPROTO_TCP), TCP_NOTSENT_LOWAT, bytes)
    }

    /// Reads and clears the socket's error (SO_ERROR). 0 if there is none.
    package var pendingError: Int32 {
        var code: Int32 = 0
        var length = socklen_t(MemoryLayout<Int32>.size)
        guard getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &length) == 0 else {
            return errno
        }
        return code
    }
}
