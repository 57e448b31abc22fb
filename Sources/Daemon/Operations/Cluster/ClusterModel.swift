import ClusterModel
import LinuxIO
import MeshBase
import MeshNode

/// The status of the cluster bootstrap and the datastore, as shown by `status` and `cluster
/// status`.
package struct ClusterModel: Codable, Hashable, Sendable {
    package typealias Phase = ClusterView.Phase

    /// The phase and the findings, in one word.
    package enum Health: String, Codable, Hashable, Sendable, CaseIterable {
        /// `--cluster none`.
        case none
        /// This machine is waiting for the bootstrap, or is joining.
        case pending
        case healthy
        /// Something is broken, but the cluster is still available.
        case degraded
        /// The cluster is down, or this machine cannot use it.
        case unavailable
    }

    package var phase: Phase
    package var health: Health?
    /// The number of voting servers, and how many of them respond; absent until they are known.
    package var servers: Int?
    package var serversResponding: Int?
    package var generation: Int?
    /// The founder's node ID, which is the same on every node.
    package var founder: String?
    /// `server`, `agent` or `none`.
    package var role: String?
    /// The node ids of the voters seen.
    package var voters: [String]?
    /// How many voters must agree.
    package var quorum: Int?
    /// A human-readable explanation of the phase, and of what would change it.
    package var reason: String?
    /// The datastore's members by node id, known to every node.
    package var members: [String]?
    /// The agents by node id.
    package var agents: [String]?
    /// The sites, sorted by name; absent if none is known.
    package var sites: [SiteModel]?
    /// The node IDs of the lease voters (`elect`, `lock`); absent until the cluster exists.
    package var leaseVoters: [String]?
    /// The age of the newest datastore snapshot on any machine; absent if there is none.
    package var snapshotAgeSeconds: UInt64?
    /// The age of the newest backup at a site without servers; absent if there is none.
    package var offSiteBackupAgeSeconds: UInt64?
    /// When the first K3s certificate on any machine, and the first CA, expires.
    package var certificateExpiryUnixSeconds: UInt64?
    package var caExpiryUnixSeconds: UInt64?
    /// The planned changes, in order; absent if there are none.
    package var changes: [PlannedChangeModel]?
    /// Present while this machine evicts its pods before it leaves or rejoins.
    package var isDraining: Bool?
    /// Present if this machine has left the cluster.
    package var hasLeft: Bool?
    /// The cluster's problems, most severe first; absent if there are none.
    package var findings: [Finding]?

    /// Whether the cluster is available and this machine has joined it. A failed server does not
    /// matter while the others have a quorum.
    package var works: Bool {
        (phase == .ready || phase == .joined)
            && !(findings ?? []).contains { $0.level == .outage }
    }

    /// The value of ``health``, also for a response that lacks it.
    package var derivedHealth: Health {
        let levels = (findings ?? []).map(\.level)
        switch phase {
        case .none: return .none
        case .refused, .fenced, .alarm: return .unavailable
        case .waiting, .claiming, .starting, .joining:
            return levels.contains(.outage) ? .unavailable : .pending
        case .ready, .joined:
            return !works ? .unavailable : levels.contains(.problem) ? .degraded : .healthy
        }
    }
}

extension RunningNode {
    func backupCoverage(_ status: NodeStatus) async -> BackupCoverage {
        let (sites, watch) = (status.placement.sites, await backupObservations.watch)
        let now = await backupObservations.clock.unixSeconds(at: SystemClock.now())
        return await runtime.read { $0.backups.coverage(sites: sites, watch: watch, at: now) }
    }

    /// Returns the cluster section of `status`, including the nodes' snapshot and firewall reports.
    func clusterModel(_ status: NodeStatus) async -> ClusterModel {
        var model = ClusterModel(status)
        let upkeep = await runtime.upkeep()
        model.snapshotAgeSeconds = upkeep.machines.compactMap(\.snapshotAgeSeconds).min()
        model.offSiteBackupAgeSeconds = await backupCoverage(status).offSiteAge
        model.certificateExpiryUnixSeconds =
            upkeep.machines.compactMap(\.certificateExpiryUnixSeconds).min()
        model.caExpiryUnixSeconds = upkeep.machines.compactMap(\.caExpiryUnixSeconds).min()
        let (changes, hasLeft) = await runtime.read {
            (
                PlannedChangeModel.list($0.roster(at: status.takenAt)),
                $0.cluster.coordinator.hasLeftCluster
            )
        }
        model.changes = changes.isEmpty ? nil : changes
        model.hasLeft = hasLeft ? true : nil
        let notes = await runtime.maintenanceFindings().map(Finding.init)
        let findings =
            await firewallFindings(status).map(Finding.init) + (model.findings ?? []) + notes
        model.findings = findings.isEmpty ? nil : findings
        model.health = model.derivedHealth
        return model
    }
}

extension ClusterModel {
    /// - Parameter status: has findings only if it comes from `statusWithFindings()`.
    package init(_ status: NodeStatus) {
        let bootstrapping = status.bootstrapping
        let cluster = status.cluster
        let hasPolicy = bootstrapping.quorum > 0
        phase = cluster.phase
        servers = status.servers?.voting
        serversResponding = status.servers?.responding
        generation = hasPolicy ? Int(bootstrapping.generation) : nil
        founder = bootstrapping.owner.map { "\($0)" }
        role =
            switch cluster.role {
            case .server: "server"
            case .agent: "agent"
            case nil: phase == .none ? "none" : nil
            }
        voters = hasPolicy ? bootstrapping.votersSeen.sorted().map { "\($0)" } : nil
        quorum = hasPolicy ? bootstrapping.quorum : nil
        isDraining = cluster.isDraining ? true : nil
        reason = bootstrapping.alarm ?? ClusterModel.reason(cluster)
        members = cluster.members.map { $0.node.map { "\($0)" } ?? $0.name }.sorted()
        agents = cluster.agents.map { "\($0.node)" }.sorted()
        if !status.leaseVoters.isEmpty {
            leaseVoters = status.leaseVoters.sorted().map { "\($0)" }
        }
        if !status.placement.sites.isEmpty { sites = SiteModel.list(status.placement) }
        let all = status.clusterDiagnostics.map(Finding.init)
        if !all.isEmpty { findings = all }
    }

    /// On a machine that has joined, the most severe problem elsewhere comes first.
    private static func reason(_ cluster: ClusterView) -> String {
        guard cluster.phase == .ready || cluster.phase == .joined,
            let worst = cluster.findings.first, worst.level > .note
        else { return cluster.reason }
        return cluster.reason.isEmpty ? worst.text : "\(worst.text); \(cluster.reason)"
    }
}
