import Glibc
import LinuxIO
import NetAddress

/// Detects a network that intercepts HTTP until the user has signed in.
package enum CaptivePortal {
    /// Reserved for documentation (RFC 5737). No server has it, so any response is an interception,
    /// and no third party learns of the test.
    private static let target: SocketAddress = SocketAddress(ip: .v4(0xC000_02FE), port: 80)
    private static let timeoutMilliseconds: Int32 = 1_000

    /// Sends one request past the kill switch, which takes CAP_NET_ADMIN. It blocks for up to 2 s.
    package static func isPresent() -> Bool {
        guard let socket = try? StreamSocket(connectingTo: target, firewallMark: ExitIntent.mark)
        else { return false }
        func wait(for event: Int32) -> Bool {
            var entry = pollfd(fd: socket.descriptor, events: Int16(event), revents: 0)
            return poll(&entry, 1, timeoutMilliseconds) == 1
        }
        guard wait(for: POLLOUT), socket.pendingError == 0 else { return false }
        _ = socket.send(Array("GET / HTTP/1.0\r\nHost: \(target.ip)\r\n\r\n".utf8)[...])
        var response: [UInt8] = []
        if wait(for: POLLIN) { _ = socket.receive(into: &response, limit: 16) }
        return response.starts(with: "HTTP/".utf8)
    }
}
