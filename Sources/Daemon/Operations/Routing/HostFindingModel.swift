import MeshBase

/// The form in which `status` publishes a ``Diagnostic`` about the host's routes, sysctls or firewall.
package struct HostFindingModel: Codable, Hashable, Sendable {
    /// A stable identifier.
    package var code: String?
    /// `interface`, `routes`, `exit` or `firewall`.
    package var subject: String
    /// `false` if the configuration works, or may be intended.
    package var isProblem: Bool
    package var text: String
    package var fix: String

    /// Returns `nil` for a finding that asks for no action.
    init?(_ finding: Diagnostic) {
        guard finding.level > .detail else { return nil }
        code = finding.code
        subject = finding.section
        isProblem = finding.level >= .problem
        text = finding.text
        fix = finding.remedy.text
    }

    /// The finding as an element of ``NodeModel/warnings``.
    package var warning: String { "\(text): \(fix)" }
}
