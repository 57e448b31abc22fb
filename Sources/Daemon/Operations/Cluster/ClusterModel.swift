import ClusterPlan
import MeshNode

/// Where the founding and the datastore stand, as a node knows it: a part of `status` and of
/// `cluster status`.
package struct ClusterModel: Codable, Hashable, Sendable {
    package enum Phase: String, Codable, Hashable, Sendable, CaseIterable {
        /// `--cluster none`.
        case none
        /// The mesh works and founding is refused; `reason` names the fix.
        case refused
        case waiting
        case claiming
        case starting
        /// This node founded and the outcome is certified.
        case ready
        case joining
        /// This node joined what another one founded.
        case joined
        /// This node lost its right to found and stopped what it had started.
        case fenced
        case alarm
    }

    package var phase: Phase
    package var generation: Int?
    /// The founder's node id; equal on every node.
    package var founder: String?
    /// `server`, `agent` or `none`.
    package var role: String?
    /// The node ids of the voters seen.
    package var voters: [String]?
    /// How many voters must agree.
    package var quorum: Int?
    /// Words for a person: why the phase is what it is, and what would change it.
    package var reason: String?
    /// The datastore's members by node id, known to every node.
    package var members: [String]?
    /// The agents by node id.
    package var agents: [String]?
    /// Who decides about leases (`elect`, `lock`), by node id; absent before there is a cluster.
    package var leaseVoters: [String]?
    /// Of the newest snapshot of the datastore on any machine; absent while there is none.
    package var snapshotAgeSeconds: UInt64?
    /// What is wrong with the cluster, the worst first; absent when nothing is.
    package var findings: [FindingModel]?

    /// Whether there is a cluster that works and this machine has its part in it. A server that is
    /// down does not matter while the others have the quorum.
    package var works: Bool {
        (phase == .ready || phase == .joined)
            && !(findings ?? []).contains { $0.level == .outage }
    }
}

/// Something that a person should know about the cluster.
package struct FindingModel: Codable, Hashable, Sendable {
    package enum Level: String, Codable, Hashable, Sendable, CaseIterable {
        /// Nothing has to be done now.
        case note
        /// Something is broken, and the cluster goes on without it.
        case problem
        /// The cluster does not work, or this machine has no part in it.
        case outage
    }

    /// What it is, for programs, such as `quorum-lost` or `server-down`.
    package var code: String
    package var level: Level
    /// The machine's node id; absent when it is about no single machine of the mesh.
    package var machine: String?
    /// The machine's host name.
    package var hostname: String?
    package var text: String
    package var fix: String
}

extension RunningNode {
    /// The cluster in `status`, with what the machines say of their snapshots and firewalls.
    func clusterModel(_ status: NodeStatus) async -> ClusterModel {
        var model = ClusterModel(status)
        let upkeep = await runtime.upkeep()
        model.snapshotAgeSeconds = upkeep.machines.compactMap(\.snapshotAgeSeconds).min()
        let findings =
            await firewallFindings(status) + (model.findings ?? [])
            + upkeep.findings.map(FindingModel.init)
        model.findings = findings.isEmpty ? nil : findings
        return model
    }
}

extension ClusterModel {
    /// - Parameter status: judged, or there are no findings.
    package init(_ status: NodeStatus) {
        let founding = status.founding
        let cluster = status.cluster
        let hasPolicy = founding.quorum > 0
        phase = Phase(rawValue: cluster.phase.rawValue) ?? .none
        generation = hasPolicy ? Int(founding.generation) : nil
        founder = founding.owner.map { "\($0)" }
        role =
            switch cluster.role {
            case .server: "server"
            case .agent: "agent"
            case nil: phase == .none ? "none" : nil
            }
        voters = hasPolicy ? founding.votersSeen.sorted().map { "\($0)" } : nil
        quorum = hasPolicy ? founding.quorum : nil
        reason = founding.alarm ?? ClusterModel.reason(cluster)
        members = cluster.members.map { $0.node.map { "\($0)" } ?? $0.name }.sorted()
        agents = cluster.agents.map { "\($0.node)" }.sorted()
        if !status.leaseVoters.isEmpty {
            leaseVoters = status.leaseVoters.sorted().map { "\($0)" }
        }
        if !cluster.findings.isEmpty { findings = cluster.findings.map(FindingModel.init) }
    }

    /// A machine that has its part tells first what is broken elsewhere.
    private static func reason(_ cluster: ClusterView) -> String {
        guard cluster.phase == .ready || cluster.phase == .joined,
            let worst = cluster.findings.first, worst.level > .note
        else { return cluster.reason }
        return cluster.reason.isEmpty ? worst.text : "\(worst.text); \(cluster.reason)"
    }
}

extension FindingModel {
    init(_ finding: ClusterFinding) {
        code = finding.code
        level =
            switch finding.level {
            case .note: .note
            case .problem: .problem
            case .outage: .outage
            }
        machine = finding.machine.map { "\($0)" }
        hostname = finding.name.isEmpty ? nil : finding.name
        text = finding.text
        fix = finding.remedy
    }

    /// Something that will need an operator soon.
    init(_ finding: UpkeepFindingModel) {
        self.init(code: "upkeep", level: .note, text: finding.problem, fix: finding.remedy)
    }
}
