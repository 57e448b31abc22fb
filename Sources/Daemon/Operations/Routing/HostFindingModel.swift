import HostNetwork
import MeshNode

/// Something that the node observed in the host's routes, sysctls or firewall.
package struct HostFindingModel: Codable, Hashable, Sendable {
    /// A stable identifier; absent in responses from older nodes.
    package var code: String?
    /// `interface`, `routes`, `exit` or `firewall`.
    package var subject: String
    /// `false` if the configuration works, or may be intended.
    package var isProblem: Bool
    package var text: String
    package var fix: String

    init(_ finding: HostFinding) {
        code = DoctorCode(finding.kind).rawValue
        subject = finding.subject.rawValue
        isProblem = finding.isProblem
        text = finding.text
        fix = finding.fix
    }

    /// The finding as an element of ``NodeModel/warnings``.
    package var warning: String { "\(text): \(fix)" }
}

extension DoctorCode {
    fileprivate init(_ kind: HostFinding.Kind) {
        self =
            switch kind {
            case .changeFailed: .hostChangeFailed
            case .unreadable: .hostUnreadable
            case .ipv6Disabled: .ipv6Disabled
            case .firewallDrops: .forwardingBlocked
            case .noSubnetRoute: .subnetRouteMissing
            case .noDefaultRoute: .exitNoDefaultRoute
            case .noExitDNS: .exitNoDNS
            case .uplinkNotForwarded: .exitUplinkHosts
            case .policyRule: .exitPolicyRule
            case .staticRoute: .exitStaticRoute
            }
    }
}
