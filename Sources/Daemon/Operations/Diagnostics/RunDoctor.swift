import ClusterHost
import Configuration
import HTTPAPI
import HostNetwork
import LinuxIO
import MeshBase
import MeshNode
import Runtime

// A diagnosis takes four steps:
//
// 1. Check the tunnels, the firewall and the disk again (`refreshEvidence`).
// 2. Collect the node's findings and API models (`Diagnosis.init(collectingFrom:)`).
// 3. Probe the host (`HostProbes.run`).
// 4. Derive the findings, without I/O (`Diagnosis.report`).

/// Diagnoses the node and its machine. It changes nothing, and can take several seconds.
package struct RunDoctor: NodeOperation {
    package static let route: Route = "GET /v1/doctor"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> DoctorReport {
        await node.doctorRun.value { await node.diagnosis(isProbing: true).report }
    }
}

extension RunningNode {
    /// - Parameter isProbing: whether to probe the host and the network. Without probes, the
    ///   diagnosis reads only the node's memory.
    func diagnosis(isProbing: Bool) async -> Diagnosis {
        if isProbing { await refreshEvidence() }
        let status = await runtime.statusWithFindings()
        let options = runtime.options
        var details = Diagnosis.NodeDetails()
        details.warnings = status.diagnostics
        details.discardGuard = status.discardGuard
        details.uptime = await runtime.read { $0.uptime(at: status.takenAt) }
        details.transport = status.transport
        details.clock = SystemClock.wall()
        details.warnings += await firewallFindings(status) + runtime.maintenanceFindings()
        details.warnings +=
            await backupFindings(status) + runtime.read { $0.findings.nameConflicts }
        if isProbing {
            details.warnings += await datastoreFindings(status) + runtime.volatileStateFindings
            details.dnsRefusals = await runtime.dnsRefusals
            let hostDNS = await runtime.hostDNS
            if hostDNS.usesTCP, options.dnsUpstreams == nil {
                details.tcpUpstreams = hostDNS.servers
            }
            details.unroutedHostServers = hostDNS.servers.filter { server in
                !options.dnsRoutes.contains { $0.upstream.address == server }
            }
            details.previousData = await maintenance?.host.previousData() ?? []
            details.dataNewerThanBackup = await dataNewerThanBackup()
            details.newestBackup = await runtime.backups.backups.last?.path
            details.newestSnapshot = await newestSnapshot(status)
            details.newerSnapshotOn = await runtime.serverWithNewerSnapshot(than: status.id)
        }
        details.contact = status.contact
        details.needsEtcdPorts =
            options.clusterKind.isRestorable && options.clusterRole != .agent
            && status.cluster.phase != .none && status.cluster.role != .agent
            && !status.cluster.isServing
        details.deniedRoutes = status.routes.filter { $0.state == .denied }.map { "\($0.network)" }
        details.hasInterface = options.interfaceName != nil
        details.interfaceName = options.interfaceName
        details.listenPort = await runtime.read { $0.configuration.listenPort }
        (details.stateDirectory, details.tokenFile) = (await runtime.statePath, options.tokenFile)
        details.usesLocalDiscovery = options.usesLocalDiscovery
        details.opensFirewall = options.opensFirewall
        details.ingress = await runtime.read { IngressIntent(options, $0) }
        details.clusterPorts = options.clusterPorts
        details.dnsUpstreams = options.dnsUpstreams ?? []
        if options.dns == .overlay || options.dnsIntegration != nil {
            details.resolver = runtime.host?.status.resolver ?? []
        }
        details.warnings += runtime.host?.status.findings ?? []
        details.httpProxyFailure = runtime.httpProxyFailure
        details.tlsListenerFailure = runtime.tlsListenerFailure
        if status.cluster.role == .server {
            details.downServices = await serviceController?.downServices
        }
        details.serviceFailure = await serviceController?.failure
        details.serviceOutcomes = await serviceController?.outcomes ?? []
        details.warnings.insert(contentsOf: await settings?.findings ?? [], at: 0)
        return await Diagnosis(
            collectingFrom: self, status: await statusModel(status), details: details,
            isProbing: isProbing)
    }

    /// A first ping needs a handshake, and may need a relay.
    private static let pingTimeout: Duration = .seconds(3)

    /// Repeats the checks whose last result may be a minute old, and pings idle peers.
    private func refreshEvidence() async {
        await runtime.retryFailedWrites()
        let peers = await runtime.read { $0.findings.peersToProbe(at: SystemClock.boot()) }
        await withTaskGroup { probes in
            probes.addTask { _ = await firewall?.refresh() }
            for peer in peers {
                probes.addTask { _ = await runtime.ping(peer, timeout: Self.pingTimeout) }
            }
        }
    }

    private func backupFindings(_ status: NodeStatus) async -> [Diagnostic] {
        let options = runtime.options
        let isKeeper = options.keptBackups > 0
        guard status.bootstrapping.phase == .ready else {
            let text = "this machine keeps backups, but the mesh has no cluster yet"
            return isKeeper ? [Diagnostic(.backupPending, .waiting, text)] : []
        }
        guard isKeeper || options.clusterKind.isRestorable && status.cluster.role == .server else {
            return []
        }
        await observeKeepers()
        let coverage = await backupCoverage(status)
        return isKeeper ? coverage.findings(onKeeper: status.id) : coverage.findings
    }

    private func newestSnapshot(_ status: NodeStatus) async -> String? {
        guard status.cluster.role == .server, !status.cluster.isServing else { return nil }
        return try? await ListSnapshots().perform(on: self).last?.path
    }
}

extension Diagnosis {
    fileprivate init(
        collectingFrom node: RunningNode, status: StatusModel, details: NodeDetails, isProbing: Bool
    ) async {
        func result<Action: NodeOperation>(of operation: Action) async -> Action.Answer? {
            try? await operation.perform(on: node)
        }
        self.init(status: status, details: details)
        trust = await result(of: ShowTrust())
        access = await result(of: ShowAccess())
        hasProbes = isProbing
        guard isProbing else { return }
        names = await result(of: ListNames()) ?? []
        dnsUpstreams = await result(of: ShowDNSCounters())?.upstreams
        hasOtherEtcd = await result(of: ShowEtcdClient())?.hasOtherLocalEtcd ?? false
        probes = await HostProbes.run(for: self, privileges: node.runtime.privileges)
    }
}
