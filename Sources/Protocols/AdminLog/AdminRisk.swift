import MeshBase

/// A consequence of a command that the operator may not expect.
package struct AdminRisk: Codable, Hashable, Sendable {
    /// What the command needs in order to continue.
    package enum Consent: String, Codable, CaseIterable, Sendable {
        case none
        /// A typed confirmation, or `--yes`.
        case confirmation
        /// A typed confirmation, or `--yes` together with `--force`.
        case confirmationOrForce = "confirmation-or-force"
        case force
    }

    package let requires: Consent
    package let text: String
    package let fix: String

    package init(_ requires: Consent, _ text: String, fix: String) {
        (self.requires, self.text, self.fix) = (requires, text.printable, fix)
    }

    package var line: String { "warning: \(text); \(fix)" }
}
