import CProcess
import FoundationEssentials

/// When this program was built, to the day, in seconds since 1970.
package var buildTime: Int64 { cprocess_build_time() }

/// Why certificates that are made now would be worth nothing once the clock is set, if so. Machines
/// without a battery say 1970 until they have asked a time server.
///
/// - Parameters:
///   - now: what the clock says, in seconds since 1970.
///   - built: when this program was built, which is in the past; ``buildTime``.
package func clockProblem(now: Int64, built: Int64) -> String? {
    guard now < built else { return nil }
    let days = [now, built].map { seconds in
        Date(timeIntervalSince1970: Double(seconds)).formatted(.iso8601.year().month().day())
    }
    return
        "the system clock shows \(days[0]), but this binary was built on \(days[1]), so new "
        + "certificates would expire once the clock is corrected; run `timedatectl set-ntp "
        + "true` or `date --set 'YYYY-MM-DD HH:MM'`"
}
