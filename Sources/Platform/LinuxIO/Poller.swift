import CLinux
import Glibc
import MeshBase

/// An eventfd that wakes a polling thread. Any thread may signal it, and pending signals coalesce.
package final class Doorbell: Sendable {
    package let descriptor: Int32

    package init() throws(SystemCallError) {
        descriptor = eventfd(0, Int32(EFD_NONBLOCK) | Int32(EFD_CLOEXEC))
        guard descriptor >= 0 else { throw SystemCallError("open an eventfd") }
    }

    deinit {
        close(descriptor)
    }

    package func ring() {
        var one: UInt64 = 1
        _ = write(descriptor, &one, 8)
    }

    /// Clears the pending signals. Returns whether there were any.
    @discardableResult
    package func answer() -> Bool {
        var count: UInt64 = 0
        return read(descriptor, &count, 8) == 8
    }
}

/// Waits until a descriptor is readable or a boot clock deadline passes.
package struct Poller: ~Copyable {
    private let poller: ReadinessPoller
    private let timer: OwnedDescriptor
    /// The internal token of the timer. It is never returned.
    private static let timerToken = UInt64.max

    package init() throws(SystemCallError) {
        let poller = try ReadinessPoller()
        let clock = timerfd_create(CLOCK_BOOTTIME, Int32(TFD_NONBLOCK) | Int32(TFD_CLOEXEC))
        guard clock >= 0 else { throw SystemCallError("open a timer") }
        let timer = OwnedDescriptor(clock)
        do throws(SystemCallError) {
            try poller.add(clock, .input, token: Poller.timerToken)
        } catch {
            throw SystemCallError("open a timer", code: error.code)
        }
        self.poller = poller
        self.timer = timer
    }

    /// Polls `watched` for input. ``wait(until:)`` identifies it by `token`.
    package func add(_ watched: Int32, token: UInt64) throws(SystemCallError) {
        try poller.add(watched, .input, token: token)
    }

    /// Waits for input or until `deadline`; `nil` waits for input alone.
    ///
    /// - Returns: The tokens that are ready, at most 16; empty when the deadline passed or a
    ///   signal arrived.
    package func wait(until deadline: BootInstant?) -> [UInt64] {
        var setting = itimerspec()
        if let deadline {
            // Zero would disarm the timer; one nanosecond after boot is long past.
            let at = min(max(deadline.nanoseconds, 1), UInt64(Int64.max))
            setting.it_value.tv_sec = Int(at / 1_000_000_000)
            setting.it_value.tv_nsec = Int(at % 1_000_000_000)
        }
        timerfd_settime(timer.number, Int32(TFD_TIMER_ABSTIME), &setting, nil)
        let ready = poller.wait(milliseconds: -1, limit: 16).map(\.token)
        var expirations: UInt64 = 0
        if ready.contains(Poller.timerToken) { _ = read(timer.number, &expirations, 8) }
        return ready.filter { $0 != Poller.timerToken }
    }
}
