import Glibc

/// Reports this process's state to the service manager (sd_notify(3)), with one datagram to the
/// Unix socket in NOTIFY_SOCKET.
package struct ServiceNotification: Sendable {
    private let path: String

    /// - Parameter socket: The value of NOTIFY_SOCKET, or `nil` if it is not set.
    package init?(socket: String?) {
        guard let socket, socket.hasPrefix("/") || socket.hasPrefix("@"), socket.utf8.count < 108
        else { return nil }
        path = socket
    }

    /// Reports that startup is complete.
    package func ready() { send("READY=1") }

    /// Sends a watchdog keepalive. Call it at the interval from ``watchdogInterval(_:)``.
    package func alive() { send("WATCHDOG=1") }

    /// Returns the keepalive interval, which is half the watchdog timeout (sd_watchdog_enabled(3)),
    /// or `nil` if the watchdog is not enabled for this process.
    package static func watchdogInterval(_ environment: [String: String]) -> Duration? {
        if let process = environment["WATCHDOG_PID"], process != "\(getpid())" { return nil }
        guard let limit = environment["WATCHDOG_USEC"].flatMap(Int64.init), limit > 0 else {
            return nil
        }
        return .microseconds(max(1, limit / 2))
    }

    /// Reports that the node is shutting down.
    package func stopping() { send("STOPPING=1") }

    private func send(_ state: String) {
        let descriptor = socket(
            AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var bytes = Array(path.utf8)
        // A leading @ represents the zero byte of the abstract namespace.
        if bytes[0] == UInt8(ascii: "@") { bytes[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
        let length = MemoryLayout<sa_family_t>.size + bytes.count
        _ = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { target in
                sendto(
                    descriptor, state, state.utf8.count, Int32(MSG_NOSIGNAL), target,
                    socklen_t(length))
            }
        }
    }
}
