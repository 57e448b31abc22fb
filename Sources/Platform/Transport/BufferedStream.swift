import LinuxIO

/// A non-blocking TCP connection with a send queue and optional TLS. Used by one thread.
package final class BufferedStream {
    package let socket: StreamSocket
    /// The token under which the socket is polled.
    package var token: UInt64 = 0
    /// What the socket is polled for.
    package private(set) var watched: ReadinessPoller.Interest
    /// Whether the peer has finished sending.
    package private(set) var hasEnded = false
    package var hasFailed = false
    private let tls: TLSSession?
    /// What has been queued since the last flush. TLS encrypts it together, in few records.
    private var queued: [UInt8] = []
    private var output: [UInt8] = []

    package init(_ socket: StreamSocket, tls: TLSSession?, isConnecting: Bool) {
        self.socket = socket
        self.tls = tls
        watched = isConnecting ? [.input, .output] : .input
    }

    /// The number of bytes that the kernel has not accepted yet.
    package var unsentCount: Int { queued.count + output.count }

    /// Reads at most `limit` bytes and appends their plaintext. Returns whether more may be waiting.
    @discardableResult
    package func receive(into plain: inout [UInt8], limit: Int) -> Bool {
        var records: [UInt8] = []
        let outcome =
            tls == nil
            ? socket.receive(into: &plain, limit: limit)
            : socket.receive(into: &records, limit: limit)
        tls?.receive(records, into: &plain)
        collectRecords()
        if outcome == .ended || tls?.hasEnded == true { hasEnded = true }
        if case .failed = outcome { hasFailed = true }
        return outcome == .moved(limit)
    }

    /// Queues `bytes` until the next ``flush()``.
    package func enqueue(_ bytes: [UInt8]) { queued += bytes }

    /// Queues `message` after a two-byte length.
    package func enqueue(withLength message: UnsafeBufferPointer<UInt8>) {
        queued.append(UInt8(truncatingIfNeeded: message.count >> 8))
        queued.append(UInt8(truncatingIfNeeded: message.count))
        queued += message
    }

    private func collectRecords() {
        guard let tls else { return }
        output += tls.takeOutput()
        if tls.failure != nil { hasFailed = true }
    }

    /// Writes as much as the kernel accepts.
    package func flush() {
        if let tls { tls.send(queued) } else { output += queued }
        queued.removeAll(keepingCapacity: true)
        collectRecords()
        var sent = 0
        defer { output.removeFirst(sent) }
        while sent < output.count, !hasFailed {
            switch socket.send(output[sent...]) {
            case .moved(let count): sent += count
            case .wouldBlock: return
            case .ended, .failed: hasFailed = true
            }
        }
    }

    /// Polls for `interest`, and for output while bytes are queued. An error fails the stream.
    package func watch(_ interest: ReadinessPoller.Interest, with poller: borrowing ReadinessPoller)
    {
        let wanted = unsentCount == 0 ? interest : interest.union(.output)
        guard wanted != watched else { return }
        watched = wanted
        if (try? poller.change(socket.descriptor, to: wanted, token: token)) == nil {
            hasFailed = true
        }
    }
}
