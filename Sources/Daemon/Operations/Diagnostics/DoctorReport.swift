import MeshBase

/// The response of `doctor`.
package struct DoctorReport: Codable, Hashable, Sendable {
    package var hostname: String
    /// Problems first, and otherwise by section.
    package var findings: [Diagnostic]

    package init(hostname: String, findings: [Diagnostic]) {
        self.hostname = hostname
        self.findings =
            findings.filter { $0.level >= .problem } + findings.filter { $0.level < .problem }
    }

    package var verdict: Verdict { Verdict(findings) }
}
