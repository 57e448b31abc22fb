/// A point on the machine's boot clock (`CLOCK_BOOTTIME`), in nanoseconds since boot.
///
/// It never jumps and it counts suspended time, so every timeout and every deadline of every core
/// is expressed with it. Values of different boots must not be compared.
@usableFromInline
package struct BootInstant: Codable, Hashable, Comparable, Sendable, CustomStringConvertible {
    @usableFromInline package var nanoseconds: UInt64

    @inlinable package init(nanoseconds: UInt64) {
        self.nanoseconds = nanoseconds
    }

    @inlinable package static var zero: BootInstant { BootInstant(nanoseconds: 0) }
    @inlinable package static var distantFuture: BootInstant { BootInstant(nanoseconds: .max) }

    @inlinable package static func == (lhs: BootInstant, rhs: BootInstant) -> Bool {
        lhs.nanoseconds == rhs.nanoseconds
    }

    @inlinable package static func < (lhs: BootInstant, rhs: BootInstant) -> Bool {
        lhs.nanoseconds < rhs.nanoseconds
    }

    /// Adds a duration; saturates at both ends instead of trapping.
    package static func + (instant: BootInstant, duration: Duration) -> BootInstant {
        let delta = duration.clampedNanoseconds
        if delta >= 0 {
            let (sum, overflow) = instant.nanoseconds.addingReportingOverflow(UInt64(delta))
            return BootInstant(nanoseconds: overflow ? .max : sum)
        }
        let (difference, underflow) =
            instant.nanoseconds.subtractingReportingOverflow(delta.magnitude)
        return BootInstant(nanoseconds: underflow ? 0 : difference)
    }

    package static func - (instant: BootInstant, duration: Duration) -> BootInstant {
        instant + (.zero - duration)
    }

    /// The time from `other` to `self`; negative when `other` is later.
    package static func - (instant: BootInstant, other: BootInstant) -> Duration {
        if instant.nanoseconds >= other.nanoseconds {
            let delta = instant.nanoseconds - other.nanoseconds
            return .nanoseconds(Int64(clamping: delta))
        }
        return .nanoseconds(-Int64(clamping: other.nanoseconds - instant.nanoseconds))
    }

    /// Returns the next multiple of `period`, so that inexact timers can share one wakeup.
    ///
    /// - Parameter period: Must be positive.
    package func nextMultiple(of period: Duration) -> BootInstant {
        let step = UInt64(max(period.clampedNanoseconds, 1))
        let (next, overflow) = (nanoseconds / step * step).addingReportingOverflow(step)
        return overflow ? .distantFuture : BootInstant(nanoseconds: next)
    }

    @usableFromInline package var description: String {
        let milliseconds = nanoseconds / 1_000_000
        let fraction = String(milliseconds % 1000)
        let padded = String(repeating: "0", count: 3 - fraction.count) + fraction
        return "\(milliseconds / 1000).\(padded)s"
    }
}

extension Duration {
    /// The duration in nanoseconds, clamped to what `Int64` holds (about 292 years).
    package var clampedNanoseconds: Int64 {
        Int64(clamping: attoseconds / 1_000_000_000)
    }

    // The standard library's generic operators convert their factor at run time, which is slow.

    package static func * (duration: Duration, factor: Int) -> Duration {
        Duration(attoseconds: duration.attoseconds * Int128(factor))
    }

    package static func / (duration: Duration, divisor: Int) -> Duration {
        Duration(attoseconds: duration.attoseconds / Int128(divisor))
    }

    /// The duration in seconds, for display and for ratios.
    package var inSeconds: Double {
        let (seconds, attoseconds) = components
        return Double(seconds) + Double(attoseconds) * 1e-18
    }
}

/// Wall-clock time: seconds and nanoseconds since 1970-01-01 UTC.
///
/// It can be arbitrarily wrong. It is used for TAI64N timestamps, DHT epochs and display, and never
/// where correctness depends on it.
package struct WallTime: Hashable, Comparable, Sendable {
    package var seconds: Int64
    package var nanoseconds: UInt32

    package init(seconds: Int64, nanoseconds: UInt32 = 0) {
        precondition(nanoseconds < 1_000_000_000)
        self.seconds = seconds
        self.nanoseconds = nanoseconds
    }

    package static func < (lhs: WallTime, rhs: WallTime) -> Bool {
        (lhs.seconds, lhs.nanoseconds) < (rhs.seconds, rhs.nanoseconds)
    }
}

/// The boot clock and the wall clock, read together by an interpreter and passed to a core.
package struct Now: Hashable, Sendable {
    package var boot: BootInstant
    package var wall: WallTime

    package init(boot: BootInstant, wall: WallTime) {
        self.boot = boot
        self.wall = wall
    }
}

/// The earlier of two optional deadlines; `nil` means "no deadline".
@inlinable
package func earlier(_ first: BootInstant?, _ second: BootInstant?) -> BootInstant? {
    switch (first, second) {
    case (nil, let only), (let only, nil): only
    case (let first?, let second?): min(first, second)
    }
}

/// The later of two optional times; `nil` means "never yet".
package func later(_ first: BootInstant?, _ second: BootInstant?) -> BootInstant? {
    guard let first, let second else { return first ?? second }
    return max(first, second)
}
