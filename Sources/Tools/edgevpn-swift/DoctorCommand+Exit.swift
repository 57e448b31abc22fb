import HTTPAPI
import HostNetwork
import Operations

/// Checks the selected exit node. Problems on an exit node itself are reported as node warnings.
struct ExitSection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        guard let client, let status = try? await client.ask(ShowStatus()) else { return [] }
        var findings: [DoctorFinding] = []
        if let families = status.node.exit, !families.isEmpty {
            findings.append(
                DoctorFinding(
                    section: "exit", level: .good,
                    text: "this machine is an exit node for "
                        + families.joined(separator: " and ")))
        }
        if let exit = status.exit { findings.append(finding(about: exit)) }
        return findings
    }

    private func finding(about exit: ExitModel) -> DoctorFinding {
        guard exit.state != .carrying else {
            return DoctorFinding(section: "exit", level: .good, text: exit.words)
        }
        var finding = DoctorFinding(
            section: "exit", level: .problem, text: exit.words,
            fix: "select another member with --exit-node, or remove that option")
        guard exit.isBlocking, exit.state != .refused else { return finding }
        let bypass = "run `edgevpn-swift exit-node bypass` and sign in with a browser"
        if CaptivePortal.isPresent() {
            finding.text =
                "a captive portal on this network blocks the connection to \(exit.node), and the "
                + "kill switch blocks the portal"
            finding.fix = bypass
        } else {
            finding.fix =
                "check that \(exit.node) is running; if this network has a captive portal, \(bypass)"
        }
        return finding
    }
}
