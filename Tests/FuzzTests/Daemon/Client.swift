import Glibc
import LinuxIO

/// A TCP connection to the daemon whose calls wait.
struct Client {
    private let socket: StreamSocket

    /// Milliseconds; only a daemon that hangs takes so long.
    private static let timeout: Int32 = 30_000

    init(_ listener: Daemon.Listener) {
        do { socket = try StreamSocket(connectingTo: listener.address) } catch {
            fatalError("\(error)")
        }
        // Closing resets it: thousands a second would use up the ports otherwise.
        var reset = linger(l_onoff: 1, l_linger: 0)
        setsockopt(socket.descriptor, SOL_SOCKET, SO_LINGER, &reset, 8)
    }

    /// Sends all of `bytes`, unless the daemon closes the connection.
    func send(_ bytes: [UInt8]) {
        var rest = bytes[...]
        while !rest.isEmpty {
            wait(for: POLLOUT)
            guard case .moved(let count) = socket.send(rest) else { return }
            rest = rest.dropFirst(count)
        }
    }

    /// - Returns: the beginning of the answer; nothing when the daemon closes the connection instead.
    func ask(_ question: [UInt8]) -> [UInt8] {
        send(question)
        wait(for: POLLIN)
        var answer: [UInt8] = []
        _ = socket.receive(into: &answer, limit: 64)
        return answer
    }

    /// Ends the connection, and waits until the daemon has read everything.
    func finish() {
        socket.endSending()
        while !ask([]).isEmpty {}
    }

    private func wait(for event: Int32) {
        var entry = pollfd(fd: socket.descriptor, events: Int16(event), revents: 0)
        // libFuzzer's timer interrupts.
        while poll(&entry, 1, Self.timeout) < 0 {}
        precondition(entry.revents != 0, "the daemon does not answer")
    }
}
