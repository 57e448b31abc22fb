import CProcess
import FoundationEssentials

/// The day before this binary was built, in Unix time.
package var buildTime: Int64 { cprocess_build_time() }

/// Returns an error message if the clock is so far behind that new certificates would expire once
/// it is corrected. A machine without an RTC battery reports 1970 until it has synchronized.
///
/// - Parameters:
///   - now: the system clock, in Unix time.
///   - built: a time known to be in the past; see ``buildTime``.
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
