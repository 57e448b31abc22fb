import Glibc

/// Reports this process's state to the service manager (sd_notify(3)), with one datagram to the
/// Unix socket in NOTIFY_SOCKET.
package final class ServiceNotification: Sendable {
    private let path: String
    /// Connected early, because the path may be out of reach after privileges are dropped.
    private let descriptor: Int32

    /// - Parameter socket: The value of NOTIFY_SOCKET, or `nil` if it is not set.
    package init?(socket: String?) {
        guard let socket, socket.hasPrefix("/") || socket.hasPrefix("@"), socket.utf8.count < 108
        else { return nil }
        path = socket
        descriptor = Self.connect(to: socket)
    }

    deinit { close(descriptor) }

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
        let flags = Int32(MSG_NOSIGNAL)
        guard Glibc.send(descriptor, state, state.utf8.count, flags) < 0 else { return }
        // The service manager may have replaced its socket.
        let fresh = Self.connect(to: path)
        Glibc.send(fresh, state, state.utf8.count, flags)
        close(fresh)
    }

    private static func connect(to path: String) -> Int32 {
        let descriptor = socket(
            AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        var bytes = Array(path.utf8)
        // A leading @ represents the zero byte of the abstract namespace.
        if bytes[0] == UInt8(ascii: "@") { bytes[0] = 0 }
        _ = connectUnix(descriptor, to: bytes)
        return descriptor
    }
}
