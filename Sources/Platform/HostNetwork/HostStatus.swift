import MeshBase
import MeshNode
import NetAddress

/// What the reconciler observed at the end of a pass.
package struct HostStatus: Codable, Hashable, Sendable {
    package var findings: [Diagnostic] = []
    /// The problems among the findings that are about a change that failed or is impossible.
    package var failures: [Diagnostic] = []
    /// Whether the system resolver uses the node, and if not, why. Empty if the integration is off.
    package var resolver: [Diagnostic] = []
    /// The families in which the machine has a route to the Internet without the mesh.
    package var internet: InternetFamilies = []
    /// The families in which everything that forwarding needs is in place.
    package var forwardable: InternetFamilies = []
    /// The advertised subnets that a firewall blocks, or in which no host responds.
    package var failingSubnets: Set<IPPrefix> = []
    /// Whether the interface lacks an IPv6 address that it should have.
    package var lacksIPv6: Bool = false
    /// Whether another program's firewall has an opening of ours.
    package var hasOpenings: Bool = false
    /// The addresses in the mesh's ranges that are routed outside the tunnel.
    package var outsideServers: [IPAddress] = []
    package var isInterfaceDeleted: Bool = false

    package init() {}

    package var hasProblems: Bool { findings.contains { $0.level >= .problem } }

    /// Why the machine cannot use an exit node.
    package var exitFailure: Diagnostic? { failures.first { $0.concerns(.exit) } }
}
