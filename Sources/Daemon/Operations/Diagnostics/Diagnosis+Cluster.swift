import ProcessSupport

/// The health of the cluster and its machines.
extension Diagnosis {
    var clusterFindings: [DoctorFinding] {
        let findings = (status.cluster.findings ?? []).map { finding in
            DoctorFinding(
                code: finding.code, section: DoctorCode.clusterHealthy.section,
                level: finding.level == .note ? .note : .problem, text: finding.text,
                fix: finding.fix)
        }
        if findings.contains(where: { $0.level == .problem }) { return findings }
        return (summary(status.cluster).map { [$0] } ?? []) + findings
    }

    private func summary(_ cluster: ClusterModel) -> DoctorFinding? {
        let reason = cluster.reason.map { $0.isEmpty ? "" : ": \($0)" } ?? ""
        switch cluster.phase {
        case .none: return nil
        case .ready, .joined:
            let servers = counted(cluster.members?.count ?? 0, "server")
            let agents = counted(cluster.agents?.count ?? 0, "agent")
            return DoctorFinding(
                .clusterHealthy, .good, "the cluster is healthy: \(servers), \(agents)")
        case .refused, .fenced, .alarm:
            return DoctorFinding(
                .clusterRefused, .problem,
                "this node will not bootstrap or join a cluster\(reason)",
                fix: "run `edgevpn-swift cluster explain` for the next step")
        case .waiting, .claiming, .starting, .joining:
            return DoctorFinding(
                .clusterPending, .note,
                "this node has not joined a cluster yet (\(cluster.phase.rawValue))\(reason)",
                fix: "run `edgevpn-swift cluster explain` to see what it is waiting for")
        }
    }

    /// Reports if an unconfigured etcdctl would write to an etcd other than the cluster's.
    var etcdFindings: [DoctorFinding] {
        guard hasOtherEtcd else { return [] }
        let stop =
            probes.etcdStopCommand.map { "stop it with `\($0)`" }
            ?? "stop the process that `ss -ltnp src 127.0.0.1:2379` shows"
        // A note, because the cluster works and the other etcd may be in use.
        return [
            DoctorFinding(
                .otherEtcd, .note,
                "another etcd listens on 127.0.0.1:2379; by default, etcdctl reads and writes "
                    + "there, not in the cluster",
                fix: #"connect etcdctl to the cluster with `eval "$(edgevpn-swift cluster env)"`; "#
                    + "if nothing uses the other etcd, \(stop)")
        ]
    }
}
