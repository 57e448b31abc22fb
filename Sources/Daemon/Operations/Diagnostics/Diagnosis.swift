import ClusterHost
import Configuration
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
        /// The host's own DNS servers, except those that a `dns-route` forwards to.
        package var unroutedHostServers: [SocketAddress] = []
        /// See ``HostStatus/resolver``.
        package var resolver: [Diagnostic] = []
        var httpProxyFailure: String?
        var tlsListenerFailure: String?
        package var transport: TransportMode = .auto
        package var clock: WallTime?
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
            etcdPortFindings, nodeFindings, multicastFindings, outputFindings, pathFindings,
            routeFindings, exitFindings, podFindings, guestFindings, proxyFindings, portFindings,
            Diagnosis.findings(for: status.packetCiphers ?? [], verb: "uses"), dnsFindings,
            dhtFindings, clusterPortFindings, etcdFindings, previousDataFindings, serviceFindings,
            serviceAccessFindings, newerDataFindings, trustFindings, policyFindings,
            sandboxFindings,
        ]
        let all = sections.joined()
        // What the node intends is not reported as good if the host or a service contradicts it.
        var broken = Set((status.host ?? []).filter(\.isProblem).map(\.subject))
        let cluster = DoctorCode.clusterHealthy.section
        if all.contains(where: { $0.section == cluster && $0.level >= .problem }) {
            broken.insert(cluster)
        }
        // A datastore that is paused or lacks a precondition does not start by waiting.
        let isBlocked = all.contains { PreconditionCode(rawValue: $0.code) != nil }
        let findings = all.filter { $0.level != .good || !broken.contains($0.section) }
            .filter { !isBlocked || $0.section != cluster || $0.level != .starting }.map {
                var finding = $0
                finding.remedy = finding.remedy.forService(probes.service)
                    .withFiles(
                        backup: details?.newestBackup, snapshot: details?.newestSnapshot,
                        newerSnapshotOn: details?.newerSnapshotOn)
                return finding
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

    private var nodeFindings: [Diagnostic] {
        guard let details else { return earlierReleaseFindings }
        // A hub that only relays needs no rule.
        let hasTraffic = details.hasInterface || status.proxy != nil
        // A pending node has its own finding.
        return details.warnings.filter { !$0.has(.nodeRevoked) || trust?.status != .pending }
            .filter { !$0.has(.policyIsolates) || hasTraffic }
            .map(explainingExit)
            .map {
                $0.has(.differentMesh)
                    ? Diagnostic(.differentMesh, .problem, $0.text, remedy: tokenRemedy) : $0
            }
    }

    /// A node that cannot diagnose itself reports its findings only as text in its status.
    private var earlierReleaseFindings: [Diagnostic] {
        let host = (status.host ?? []).map(\.warning)
        let warnings = (status.node.warnings ?? []).filter { !host.contains($0) }
        let contact = MeshContact(
            knownPeers: status.peers.count, onlinePeers: status.peers.count { $0.state == .alive })
        let outdated = Diagnostic(
            .nodeOutdated, .note,
            "the running node (\(status.node.version)) is an earlier release than this command, "
                + "so some checks are missing", action: .restartNode())
        return warnings.map { Diagnostic(.nodeWarning, .problem, $0) } + hostFindings
            + contact.findings
            + (status.cluster.findings ?? []).map(Diagnostic.init) + [outdated]
    }

    /// Once a token is closed, its members look like another mesh to a new machine.
    private var tokenRemedy: Remedy {
        Remedy(
            .manual("run `edgevpn-swift admit \(status.node.id)` on a member"),
            "if this machine has that mesh's token, but the token is closed"
        ).or(
            .changingMesh(
                probes.service, stateDirectory: details?.stateDirectory ?? "",
                tokenFile: details?.tokenFile))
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
