import ClusterHost
import MeshBase
import MeshNode
import ProcessSupport

/// The health of the cluster and its machines.
extension Diagnosis {
    var clusterFindings: [Diagnostic] {
        let findings = (status.cluster.findings ?? []).map { finding in
            Diagnostic(
                code: finding.code, section: DoctorCode.clusterHealthy.section,
                level: finding.level == .note ? .note : .problem, text: finding.text,
                remedy: Remedy(.manual(finding.fix)))
        }
        if findings.contains(where: { $0.level == .problem }) { return findings }
        return ((details?.bootstrap ?? summary(status.cluster)).map { [$0] } ?? []) + findings
    }

    private func summary(_ cluster: ClusterModel) -> Diagnostic? {
        let reason = cluster.reason.map { $0.isEmpty ? "" : ": \($0)" } ?? ""
        switch cluster.phase {
        case .none:
            // A machine that is not configured for a cluster needs no advice.
            guard let entry = details?.clusterEntry,
                case .run(.clusterRejoin, _)? = entry.steps.first?.action
            else { return nil }
            return Diagnostic(
                .clusterLeft, .note, "this machine has left the cluster", remedy: entry)
        case .ready, .joined:
            let servers = counted(cluster.members?.count ?? 0, "server")
            let agents = counted(cluster.agents?.count ?? 0, "agent")
            return Diagnostic(
                .clusterHealthy, .good, "the cluster is healthy: \(servers), \(agents)")
        case .refused, .fenced, .alarm:
            return Diagnostic(
                .clusterRefused, .problem,
                "this node will not bootstrap or join a cluster\(reason)",
                fix: "run `edgevpn-swift cluster explain` for the next step")
        case .waiting, .claiming, .starting, .joining:
            return Diagnostic(
                .clusterPending, .note,
                "this node has not joined a cluster yet (\(cluster.phase.rawValue))\(reason)",
                fix: "run `edgevpn-swift cluster explain` to see what it is waiting for")
        }
    }

    var clusterPortFindings: [Diagnostic] {
        guard let details, let ingress = details.ingress, ingress.hasKubernetes,
            status.cluster.works
        else { return [] }
        guard ingress.closedPorts.isEmpty else {
            // The host's own finding reports rules that could not be installed.
            guard !(status.host ?? []).contains(where: \.isProblem) else { return [] }
            let isOverridden = details.clusterPorts == .open
            return [
                Diagnostic(
                    .clusterPortsClosed, isOverridden ? .note : .good,
                    "the cluster's ports are closed outside the mesh"
                        + (isOverridden ? ", because a revoked machine has its secrets" : ""),
                    fix: isOverridden
                        ? "to exempt a client, run `edgevpn-swift set --trusted-network ADDRESS`"
                        : nil)
            ]
        }
        guard details.clusterPorts == .auto else { return [] }
        return [
            Diagnostic(
                .clusterPortsOpen, .note,
                "hosts outside the mesh can reach the cluster's API and kubelet on this machine",
                fix: "unless they need to, run `edgevpn-swift set --cluster-ports closed`")
        ]
    }

    var previousDataFindings: [Diagnostic] {
        // The largest; the next run lists the rest.
        let listed = (details?.previousData ?? []).prefix(10)
        guard !listed.isEmpty else { return [] }
        let entries = listed.map { "\($0.path) (\($0.sizeBytes.map(byteCount) ?? "size unknown"))" }
        let paths = listed.map(\.path.shellQuoted).joined(separator: " ")
        return [
            Diagnostic(
                .previousData, .note,
                "disk space is low, and previous cluster data is kept in \(entries.joined(separator: ", "))",
                fix:
                    "if you will not go back to that data, delete it permanently with `rm -r \(paths)`"
            )
        ]
    }

    var newerDataFindings: [Diagnostic] {
        (details?.dataNewerThanBackup ?? []).map { path in
            Diagnostic(
                .dataNewerThanBackup, .note,
                "\(path) holds data that is newer than the backup from which the cluster was rebuilt",
                fix:
                    "to use that data, follow \"Load renamed data\" in the backup guide; if you do "
                    + "not need it, delete it permanently with `rm -r \(path.shellQuoted)`")
        }
    }

    /// Reports if an unconfigured etcdctl would write to an etcd other than the cluster's.
    var etcdFindings: [Diagnostic] {
        guard hasOtherEtcd else { return [] }
        let stop =
            probes.etcdStopCommand.map { "stop it with `\($0)`" }
            ?? "stop the process that `ss -ltnp src 127.0.0.1:2379` shows"
        // A note, because the cluster works and the other etcd may be in use.
        return [
            Diagnostic(
                .otherEtcd, .note,
                "another etcd listens on 127.0.0.1:2379; by default, etcdctl reads and writes "
                    + "there, not in the cluster",
                fix: #"connect etcdctl to the cluster with `eval "$(edgevpn-swift cluster env)"`; "#
                    + "if nothing uses the other etcd, \(stop)")
        ]
    }
}
