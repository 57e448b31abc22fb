import ClusterHost
import Configuration
import HostNetwork
import MeshBase
import MeshNode
import PathDiscovery
import ProcessSupport

/// Everything that `doctor` knows about a running node. The findings follow from it without I/O.
package struct Diagnosis: Sendable {
    /// What the node knows about itself in addition to its API models.
    package struct NodeDetails: Sendable {
        package var warnings: [Diagnostic] = []
        /// See ``NodeStatus/bootstrap``.
        var bootstrap: Diagnostic?
        /// See ``NodeStatus/clusterEntry``.
        package var clusterEntry: Remedy = Remedy()
        /// See ``NodeStatus/meshFindings``.
        var meshFindings: [Diagnostic] = []
        var backupFindings: [Diagnostic] = []
        var nameConflicts: [Diagnostic] = []
        /// Empty unless disk space is low.
        var previousData: [PreviousData] = []
        /// The paths of renamed data that a rebuild replaced with older data.
        var dataNewerThanBackup: [String] = []
        var exitRemedy: Remedy = Remedy()
        package var contact: MeshContact?
        /// The values of `--peer` and `--accept-routes`.
        package var peers: [String] = []
        package var acceptedRoutes: [String] = []
        /// The subnets whose routers the access policy does not allow.
        package var deniedRoutes: [String] = []
        package var hasInterface: Bool = true
        var interfaceName: String?
        package var usesLocalDiscovery: Bool = false
        package var opensFirewall: Bool = false
        package var ingress: IngressIntent?
        var dnsUpstreams: [DNSUpstream] = []
        /// See ``HostStatus/resolver``.
        package var resolver: [Diagnostic] = []
        var httpProxyFailure: String?
        var tlsListenerFailure: String?
        package var transport: TransportMode = .auto
        var serviceFailure: String?
        var serviceOutcomes: [ServiceOutcome] = []
        package var clusterPorts: ClusterPortMode = .auto

        package init() {}
    }

    package var status: StatusModel
    /// `nil` for a node of an earlier release.
    package var details: NodeDetails?
    /// `nil` for a node of an earlier release.
    package var trust: TrustModel?
    /// `nil` for a node of an earlier release.
    package var access: AccessModel?
    package var names: [NameModel] = []
    /// `nil` if the node's DNS server is not running.
    package var dnsUpstreams: [String]?
    package var hasOtherEtcd: Bool = false
    package var probes = HostProbes()
    /// Without probes, the findings about DNS are unknown.
    var hasProbes = true

    package init(status: StatusModel, details: NodeDetails?) {
        self.status = status
        self.details = details
    }

    package var report: DoctorReport {
        let sections: [[Diagnostic]] = [
            multicastFindings, pathFindings, routeFindings, exitFindings, podFindings,
            guestFindings, proxyFindings,
            portFindings, Diagnosis.findings(for: status.packetCiphers ?? [], verb: "uses"),
            dnsFindings, dhtFindings, clusterFindings, clusterPortFindings, etcdFindings,
            previousDataFindings, serviceFindings, serviceAccessFindings,
            details?.backupFindings ?? [], newerDataFindings,
            trustFindings, details?.meshFindings ?? [], policyFindings, sandboxFindings,
        ]
        // A section is not reported as good if the host contradicts what the node intends.
        let broken = Set((status.host ?? []).filter(\.isProblem).map(\.subject))
        let findings =
            nodeFindings + (details == nil ? hostFindings : [])
            + sections.joined().filter { $0.level != .good || !broken.contains($0.section) }
        return DoctorReport(
            hostname: status.node.hostname, findings: findings.map(DoctorFinding.init))
    }

    /// The findings that do not need a node.
    ///
    /// - Parameter ciphers: the libraries that a node would select.
    package static func findingsWithoutNode(
        ciphers: [PacketCipherModel], resolver: ResolverReport?
    ) -> [DoctorFinding] {
        (findings(for: ciphers, verb: "would use") + [finding(for: resolver)]).map(
            DoctorFinding.init)
    }

    /// An instruction to add `value` to a list option without losing its `current` values.
    func advice(adding value: String, to option: String, _ current: [String]?) -> String {
        guard let current else {
            return "add \(value) to the \(option) option and \(probes.service.restartAdvice)"
        }
        return "run \(setCommand(option, current + [value]))"
    }

    private var nodeFindings: [Diagnostic] {
        guard let details else {
            let host = (status.host ?? []).map(\.warning)
            return (status.node.warnings ?? []).filter { !host.contains($0) }
                .map { Diagnostic(.nodeWarning, .problem, $0) } + [outdated]
        }
        // A pending node has its own finding.
        return details.warnings.filter { !$0.has(.nodeRevoked) || trust?.status != .pending }
            .map {
                $0.has(.differentMesh)
                    ? Diagnostic(.differentMesh, .problem, $0.text, remedy: tokenRemedy) : $0
            }
    }

    private var outdated: Diagnostic {
        Diagnostic(
            .nodeOutdated, .note,
            "the running node (\(status.node.version)) is an earlier release than this command",
            fix: "before you change an option, \(probes.service.restartAdvice)")
    }

    /// Once a token is closed, its members look like another mesh to a new machine.
    private var tokenRemedy: Remedy {
        Remedy(
            .manual("run `edgevpn-swift admit \(status.node.id)` on a member"),
            "if this machine has that mesh's token, but the token is closed"
        ).or(.manual(tokenAdvice))
    }

    private var tokenAdvice: String {
        probes.service == .manual
            ? "stop the node, then run `edgevpn-swift up --token-file FILE`"
            : "save the token as \(InstalledService.tokenFile), then \(probes.service.restartAdvice)"
    }

    private var hostFindings: [Diagnostic] {
        (status.host ?? []).map { host in
            Diagnostic(
                code: host.code ?? DoctorCode.hostFinding.rawValue, section: host.subject,
                level: host.isProblem ? .problem : .note, text: host.text,
                remedy: Remedy(.manual(host.fix)))
        }
    }

    private static func findings(for ciphers: [PacketCipherModel], verb: String) -> [Diagnostic] {
        ciphers.map { cipher in
            Diagnostic(
                .packetCipher, .good,
                "\(cipher.suite) \(verb) \(cipher.library): \(cipher.sealNs) ns to encrypt 1,420 "
                    + "bytes, \(cipher.openNs) ns to decrypt")
        }
    }
}
