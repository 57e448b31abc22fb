import AdminLog
import MeshBase
import ProcessSupport

/// The admin log or a key's quota is nearly used up.
package struct QuotaWarning: Sendable {
    package let text: String
    package let remedy: Remedy

    package var fix: String { remedy.text }

    /// - Parameter quotaPercent: by admin key.
    package static func all(logPercent: Int, quotaPercent: [String: Int]) -> [QuotaWarning] {
        let effect = "at 100%, only revocations and rotations still fit"
        let keys = quotaPercent.filter { $1 >= AdminBudget.warningPercent }.sorted(by: <).map {
            key, percent in
            QuotaWarning(
                text: "admin key \(shortID(key)) has used \(percent)% of its quota; \(effect)",
                remedy: Remedy(
                    .admin(.closeInvitation("INVITATION")), "if it has unused invitations"
                )
                .or(.admin(.addAdmin)))
        }
        guard logPercent >= AdminBudget.warningPercent else { return keys }
        return keys + [
            QuotaWarning(
                text: "the admin log is \(logPercent)% full; \(effect)",
                remedy: Remedy(.admin(.moveOwner(keepsSome: true)), "if you need only some entries")
            )
        ]
    }
}
