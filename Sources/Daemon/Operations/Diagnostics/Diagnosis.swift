import ClusterHost
import Configuration
import DNS
import HostNetwork
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import ProcessSupport

/// Everything that `doctor` knows about a running node. The findings follow from it without I/O.
package struct Diagnosis: Sendable {
    /// What the node knows about itself in addition to its API models.
    package struct NodeDetails: Sendable {
        /// ``NodeStatus/diagnostics``, and the findings of the node's services.
        package var warnings: [Diagnostic] = []
        var discardGuard: DiscardGuard = DiscardGuard()
        package var uptime: Duration = .zero
        /// Empty unless disk space is low.
        var previousData: [PreviousData] = []
        /// The paths of renamed data that a rebuild replaced with older data.
        var dataNewerThanBackup: [String] = []
        /// The paths of the newest backup and snapshot on this machine.
        package var newestBackup: String?
        package var newestSnapshot: String?
        /// The server that has the cluster's newest snapshot, unless this machine has it.
        package var newerSnapshotOn: Remedy.Machine?
        /// Whether this machine should run etcd, and does not.
        package var needsEtcdPorts: Bool = false
        package var contact: MeshContact?
        /// The subnets whose routers the access policy does not allow.
        package var deniedRoutes: [String] = []
        package var hasInterface: Bool = true
        var interfaceName: String?
        var listenPort: UInt16 = 0
        package var stateDirectory: String = ""
        var tokenFile: String?
        package var usesLocalDiscovery: Bool = false
        package var opensFirewall: Bool = false
        package var ingress: IngressIntent?
        var dnsUpstreams: [DNSUpstream] = []
        /// The upstreams that the node queries over TCP.
        var tcpUpstreams: [SocketAddress] = []
        /// The upstreams that returned REFUSED to the latest queries.
        var dnsRefusals: [SocketAddress: UpstreamRefusals] = [:]
        /// The host's own DNS servers, except those that a `dns-route` forwards to.
        package var unroutedHostServers: [SocketAddress] = []
        /// See ``HostStatus/resolver``.
        package var resolver: [Diagnostic] = []
        var httpProxyFailure: String?
        var tlsListenerFailure: String?
        package var transport: TransportMode = .auto
        package var clock: WallTime?
        var serviceFailure: String?
        /// `nil` on a machine that does not watch the Services.
        var downServices: [String]?
        var serviceOutcomes: [ServiceOutcome] = []
        package var clusterPorts: ClusterPortMode = .auto

        package init() {}
    }

    package var status: StatusModel
    package var details: NodeDetails
    package var trust: TrustModel?
    package var access: AccessModel?
    package var names: [NameModel] = []
    /// `nil` if the node's DNS server is not running.
    package var dnsUpstreams: [String]?
    package var hasOtherEtcd: Bool = false
    package var probes = HostProbes()
    /// Without probes, the findings about DNS are unknown.
    var hasProbes = true

    package init(status: StatusModel, details: NodeDetails) {
        self.status = status
        self.details = details
    }

    package var report: DoctorReport {
        let sections: [[Diagnostic]] = [
            etcdPortFindings, details.warnings, multicastFindings,
            outputFindings, probes.memberRoutes, pathFindings,
            routeFindings, exitFindings, podFindings, guestFindings, proxyFindings, portFindings,
            Diagnosis.findings(for: status.packetCiphers ?? [], verb: "uses"), dnsFindings,
            dhtFindings, clusterPortFindings, etcdFindings, previousDataFindings, serviceFindings,
            serviceAccessFindings, newerDataFindings, trustFindings, policyFindings,
            sandboxFindings,
        ]
        let all = Array(sections.joined()).reported(details.discardGuard)
        let findings = all.map { finding in
            var local = finding
            local.remedy = finding.remedy.forInstallation(probes.service, details)
            return local
        }
        return DoctorReport(hostname: status.node.hostname, findings: findings)
    }

    /// The findings that do not need a node.
    ///
    /// - Parameter ciphers: the libraries that a node would select.
    package static func findingsWithoutNode(
        ciphers: [PacketCipherModel], resolver: ResolverReport?
    ) -> [Diagnostic] {
        findings(for: ciphers, verb: "would use") + [finding(for: resolver)]
    }

    private var outputFindings: [Diagnostic] {
        probes.outputBlock?.findings(hasPeer: status.peers.contains { $0.state == .alive }) ?? []
    }

    private static func findings(for ciphers: [PacketCipherModel], verb: String) -> [Diagnostic] {
        ciphers.map { cipher in
            Diagnostic(
                .packetCipher,
                "\(cipher.suite) \(verb) \(cipher.library): \(cipher.sealNs) ns to encrypt 1,420 "
                    + "bytes, \(cipher.openNs) ns to decrypt")
        }
    }
}
