import MeshNode
import NetAddress

/// What the reconciler observed at the end of a pass.
package struct HostStatus: Codable, Hashable, Sendable {
    package var findings: [HostFinding] = []
    /// The problems among the findings that are about a change that failed.
    package var failures: [HostFinding] = []
    /// The families in which the machine has a route to the Internet without the mesh.
    package var internet: InternetFamilies = []
    /// The families in which everything that forwarding needs is in place.
    package var forwardable: InternetFamilies = []
    /// Whether another program's firewall has an opening of ours.
    package var hasOpenings: Bool = false
    /// The addresses in the mesh's ranges that are routed outside the tunnel.
    package var outsideServers: [IPAddress] = []
    package var isInterfaceDeleted: Bool = false

    package init() {}
}

/// Something about the host's network configuration that the operator should know.
package struct HostFinding: Codable, Hashable, Sendable {
    /// The section of `doctor` that reports the finding.
    package enum Subject: String, Codable, Hashable, Sendable {
        case interface, routes, exit, firewall, pods
    }

    package enum Kind: Codable, Hashable, Sendable {
        case changeFailed, unreadable, ipv6Disabled, firewallDrops, noSubnetRoute
        case noDefaultRoute, noExitDNS, uplinkNotForwarded, policyRule, staticRoute
    }

    package var kind: Kind
    package var subject: Subject
    /// `false` if the configuration works, or may be intended.
    package var isProblem: Bool = true
    package var text: String
    package var fix: String
}
