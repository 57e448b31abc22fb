import LinuxIO
import NetAddress

/// A TCP socket whose bytes are relayed to another connection. Used by one thread.
///
/// Closing it resets the connection unless ``finish()`` was called. The kernel does the same if the
/// process is killed, so a truncated transfer never looks complete.
final class RelaySocket {
    private let socket: StreamSocket
    /// Whether the connection was reset or timed out. Bytes that arrived earlier can still be read.
    private(set) var hasFailed = false
    private var hasHungUp = false
    /// `nil` while the poller does not watch the socket.
    private var watched: ReadinessPoller.Interest?

    /// The addresses at which a local server may listen, in the order in which they are tried.
    static func loopbackAddresses(port: UInt16) -> ArraySlice<SocketAddress> {
        [SocketAddress(ip: .v4(0x7F00_0001), port: port), SocketAddress(ip: .v6(0, 1), port: port)]
    }

    init(_ socket: StreamSocket) {
        self.socket = socket
        socket.resetOnClose()
    }

    /// Starts to connect to the first usable address, and removes the addresses that it tried.
    static func connect(toNextOf candidates: inout ArraySlice<SocketAddress>) -> RelaySocket? {
        while let address = candidates.popFirst() {
            if let socket = try? StreamSocket(connectingTo: address) { return RelaySocket(socket) }
        }
        return nil
    }

    /// Returns whether the peer accepted the connection. Call it at the socket's first event.
    func finishConnecting() -> Bool {
        let result = socket.takeConnectResult()
        hasFailed = result != .connected
        return result != .failed
    }

    /// Records an error or a hang-up that the poller reported.
    func handle(_ event: ReadinessPoller.Event) {
        guard event.hasFailed else { return }
        hasHungUp = true
        if socket.pendingError != 0 { hasFailed = true }
    }

    /// Watches for `interest`, and for a reset even if `interest` is empty.
    func watch(
        _ interest: ReadinessPoller.Interest, with poller: borrowing ReadinessPoller, token: UInt64
    ) throws(SystemCallError) {
        // The kernel would report a hang-up again and again.
        let wanted: ReadinessPoller.Interest? = hasHungUp && interest.isEmpty ? nil : interest
        guard wanted != watched else { return }
        if wanted == nil {
            poller.remove(socket.descriptor)
        } else if watched == nil {
            try poller.add(socket.descriptor, interest, token: token)
        } else {
            try poller.change(socket.descriptor, to: interest, token: token)
        }
        watched = wanted
    }

    enum Input {
        case bytes(UnsafeBufferPointer<UInt8>)
        /// Nothing can be read now, or ``hasFailed`` is set.
        case nothing
        /// The peer sent a FIN.
        case ended
    }

    func receive(into buffer: UnsafeMutableBufferPointer<UInt8>, limit: Int) -> Input {
        switch socket.receive(into: UnsafeMutableBufferPointer(rebasing: buffer.prefix(limit))) {
        case .moved(let count): return .bytes(UnsafeBufferPointer(rebasing: buffer.prefix(count)))
        case .wouldBlock: return .nothing
        // The kernel reports a reset once. After that, reading looks like a FIN.
        case .ended: return hasFailed ? .nothing : .ended
        case .failed:
            hasFailed = true
            return .nothing
        }
    }

    /// Returns how many bytes the kernel accepted.
    func send(_ bytes: UnsafeBufferPointer<UInt8>) -> Int {
        guard !bytes.isEmpty else { return 0 }
        switch socket.send(bytes) {
        case .moved(let count): return count
        case .wouldBlock: return 0
        case .ended, .failed:
            hasFailed = true
            return 0
        }
    }

    /// Sends from the front of `queue` and removes what was sent.
    func send(from queue: inout ArraySlice<UInt8>) {
        guard !queue.isEmpty else { return }
        let count = queue.withUnsafeBufferPointer { send($0) }
        queue = count == queue.count ? [] : queue.dropFirst(count)
    }

    func shutdownWrite() { socket.shutdownWrite() }

    func keepAlive(every seconds: Int32) { socket.keepAlive(every: seconds) }

    /// Marks the transfer as complete, so that closing delivers the remaining bytes and a FIN.
    func finish() { socket.finishOnClose() }
}
