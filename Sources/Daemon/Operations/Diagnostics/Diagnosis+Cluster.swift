import ClusterHost
import ClusterModel
import MeshBase
import MeshNode
import ProcessSupport

/// The health of the cluster and its machines.
extension Diagnosis {
    /// Names the cause when another process keeps this machine's etcd from starting.
    var etcdPortFindings: [Diagnostic] {
        guard details.needsEtcdPorts, let port = probes.occupiedEtcdPort else { return [] }
        let other = Remedy(.manual("stop the process that `ss -ltnp 'sport = :\(port)'` shows"))
            .then(.run(.reload, on: .thisMachine))
        let packaged = probes.etcdStopCommand.map { command in
            Remedy(.shell(command), "if nothing uses the distribution's etcd")
                .then(.run(.reload, on: .thisMachine))
        }
        return [
            Diagnostic(
                .datastorePortInUse,
                "another process listens on port \(port), which the cluster's etcd needs",
                remedy: packaged?.or(other) ?? other)
        ]
    }

    var clusterPortFindings: [Diagnostic] {
        guard let ingress = details.ingress, ingress.hasKubernetes,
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
                    remedy: isOverridden
                        ? Remedy(
                            .add("ADDRESS", to: "trusted-network"),
                            "if a client outside the mesh needs them") : Remedy())
            ]
        }
        guard details.clusterPorts == .auto else { return [] }
        return [Diagnostic(.clusterPortsOpen)]
    }

    var previousDataFindings: [Diagnostic] {
        // The largest; the next run lists the rest.
        let listed = details.previousData.prefix(10)
        return [true, false].compactMap { isUrgent -> Diagnostic? in
            let group = listed.filter { $0.isOnFullDisk == isUrgent }
            guard !group.isEmpty else { return nil }
            let entries = group.map { data in
                let age = data.secondsSinceLastWrite.map {
                    ", last write \(MaintenanceReport.words($0)) ago"
                }
                return
                    "\(data.path) (\(data.sizeBytes.map(byteCount) ?? "size unknown")\(age ?? ""))"
            }
            let text = "previous cluster data is kept in \(entries.joined(separator: ", "))"
            guard isUrgent else { return Diagnostic(.previousData, text) }
            let paths = group.map(\.path.shellQuoted).joined(separator: " ")
            return Diagnostic(
                .previousData, "disk space is low, and \(text)",
                remedy: Remedy(.shell("rm -r \(paths)"), "if you will never go back to that data"))
        }
    }

    var newerDataFindings: [Diagnostic] {
        details.dataNewerThanBackup.map { path in
            Diagnostic(
                .dataNewerThanBackup,
                "\(path) holds data that is newer than the backup from which the cluster was rebuilt",
                remedy: Remedy(
                    .manual("follow \"Load renamed data\" in the backup guide"),
                    "if you need that data"
                ).or(.shell("rm -r \(path.shellQuoted)")))
        }
    }

    /// Reports if an unconfigured etcdctl would write to an etcd other than the cluster's.
    var etcdFindings: [Diagnostic] {
        guard hasOtherEtcd else { return [] }
        let stop: Remedy.Action =
            probes.etcdStopCommand.map { .shell($0) }
            ?? .manual("stop the process that `ss -ltnp src 127.0.0.1:2379` shows")
        // A note, because the cluster works and the other etcd may be in use.
        return [
            Diagnostic(
                .otherEtcd,
                remedy: Remedy(stop, "if nothing uses the other etcd")
                    .or(.shell(#"eval "$(edgevpn-swift cluster env)""#), "before you use etcdctl"))
        ]
    }
}
