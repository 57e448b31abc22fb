import Glibc
import LinuxIO

/// A blocking TCP connection to the daemon.
struct Client {
    private let socket: StreamSocket

    /// In milliseconds. Only a hung daemon takes this long.
    private static let timeout: Int32 = 30_000

    init(_ listener: Daemon.Listener) {
        do { socket = try StreamSocket(connectingTo: listener.address) } catch {
            fatalError("\(error)")
        }
        // Reset on close, or thousands of connections per second would exhaust the ports.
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

    /// - Returns: the start of the response, or nothing if the daemon closes the connection.
    func ask(_ question: [UInt8]) -> [UInt8] {
        send(question)
        wait(for: POLLIN)
        var answer: [UInt8] = []
        _ = socket.receive(into: &answer, limit: 64)
        return answer
    }

    /// Half-closes the connection and waits until the daemon has read everything.
    func finish() {
        socket.shutdownWrite()
        while !ask([]).isEmpty {}
    }

    private func wait(for event: Int32) {
        var entry = pollfd(fd: socket.descriptor, events: Int16(event), revents: 0)
        // Retry when libFuzzer's timer interrupts the call.
        while poll(&entry, 1, Self.timeout) < 0 {}
        precondition(entry.revents != 0, "the daemon does not answer")
    }
}
