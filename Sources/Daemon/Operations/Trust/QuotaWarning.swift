import AdminLog
import ProcessSupport

/// The admin log or a key's quota is nearly used up.
package struct QuotaWarning: Sendable {
    package let text: String
    package let fix: String

    /// - Parameter quotaPercent: by admin key.
    package static func all(logPercent: Int, quotaPercent: [String: Int]) -> [QuotaWarning] {
        let effect = "at 100%, only revocations and rotations still fit"
        let keys = quotaPercent.filter { $1 >= AdminBudget.warningPercent }.sorted(by: <).map {
            key, percent in
            QuotaWarning(
                text: "admin key \(shortID(key)) has used \(percent)% of its quota; \(effect)",
                fix:
                    "close its unused invitations with `edgevpn-swift invite close`, or create another key with `edgevpn-swift admin add FILE`"
            )
        }
        guard logPercent >= AdminBudget.warningPercent else { return keys }
        return keys + [
            QuotaWarning(
                text: "the admin log is \(logPercent)% full; \(effect)",
                fix:
                    "run `edgevpn-swift admin move FILE --keep ENTRIES` with only the entries that you need"
            )
        ]
    }
}
