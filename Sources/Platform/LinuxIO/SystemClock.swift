import Glibc
import MeshBase

/// The milliseconds to pass to poll(2) or epoll_wait(2), rounded up; 0 once `deadline` has passed.
/// Their clock stops while the machine is suspended, so they wait at most a minute for a deadline.
func pollTimeout(until deadline: BootInstant?) -> Int32 {
    guard let deadline else { return .max }
    let rest = min(max((deadline - SystemClock.boot()).clampedNanoseconds, 0), 60_000_000_000)
    return Int32(clamping: (rest + 999_999) / 1_000_000)
}

/// The machine's clocks.
package enum SystemClock {
    /// Nanoseconds since boot, suspended time included (`CLOCK_BOOTTIME`).
    @inline(__always)
    package static func bootNanoseconds() -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return UInt64(time.tv_sec) &* 1_000_000_000 &+ UInt64(time.tv_nsec)
    }

    /// Nanoseconds since 1970 (`CLOCK_REALTIME`), the clock of the kernel's packet timestamps.
    package static func wallNanoseconds() -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return UInt64(truncatingIfNeeded: time.tv_sec) &* 1_000_000_000 &+ UInt64(time.tv_nsec)
    }

    package static func boot() -> BootInstant {
        BootInstant(nanoseconds: bootNanoseconds())
    }

    package static func wall() -> WallTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return WallTime(seconds: Int64(time.tv_sec), nanoseconds: UInt32(time.tv_nsec))
    }

    /// Both clocks, read one after the other.
    package static func now() -> Now {
        Now(boot: boot(), wall: wall())
    }
}
