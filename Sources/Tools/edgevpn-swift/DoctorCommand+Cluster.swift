import HTTPAPI
import Operations
import ProcessSupport

/// Checks the health of the cluster and its machines.
struct ClusterSection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        guard let status = try? await client?.ask(ShowStatus()) else { return [] }
        return ClusterSection.judge(status.cluster)
    }

    static func judge(_ cluster: ClusterModel) -> [DoctorFinding] {
        let findings = (cluster.findings ?? []).map { finding in
            DoctorFinding(
                section: "cluster", level: finding.level == .note ? .note : .problem,
                text: finding.text, fix: finding.fix)
        }
        if findings.contains(where: { $0.level == .problem }) { return findings }
        return (summary(cluster).map { [$0] } ?? []) + findings
    }

    private static func summary(_ cluster: ClusterModel) -> DoctorFinding? {
        let reason = cluster.reason.map { $0.isEmpty ? "" : ": \($0)" } ?? ""
        switch cluster.phase {
        case .none: return nil
        case .ready, .joined:
            let servers = counted(cluster.members?.count ?? 0, "server")
            let agents = counted(cluster.agents?.count ?? 0, "agent")
            return DoctorFinding(
                section: "cluster", level: .good,
                text: "the cluster is healthy: \(servers), \(agents)")
        case .refused, .fenced, .alarm:
            return DoctorFinding(
                section: "cluster", level: .problem,
                text: "this node will not bootstrap or join a cluster\(reason)",
                fix: "run `edgevpn-swift cluster explain` for the next step")
        case .waiting, .claiming, .starting, .joining:
            return DoctorFinding(
                section: "cluster", level: .note,
                text: "this node has not joined a cluster yet (\(cluster.phase.rawValue))\(reason)",
                fix: "run `edgevpn-swift cluster explain` to see what it is waiting for")
        }
    }
}
