import Glibc
import HTTPAPI
import Operations

/// Whether an unconfigured etcdctl would write into another etcd than the cluster's.
struct EtcdSection: DoctorSection {
    func examine(_ client: APIClient?) async -> [DoctorFinding] {
        guard let etcd = try? await client?.ask(ShowEtcdClient()), etcd.hasOtherLocalEtcd else {
            return []
        }
        // A note, because the cluster works and the other etcd may be in use.
        return [
            DoctorFinding(
                section: "etcd", level: .note,
                text: "another etcd listens on 127.0.0.1:2379; by default, etcdctl reads and "
                    + "writes there, not in the cluster",
                fix: "connect etcdctl to the cluster with `\(ClusterCommand.Env.usage)`; if "
                    + "nothing uses the other etcd, \(EtcdSection.stopAdvice)")
        ]
    }

    /// Distributions' packages install a service called `etcd`. The cluster's etcd is not part of it.
    private static var stopAdvice: String {
        let exists = { (path: String) in access(path, F_OK) == 0 }
        let hasUnit = ["/etc", "/usr/lib", "/lib"].contains {
            exists("\($0)/systemd/system/etcd.service")
        }
        if hasUnit, exists("/run/systemd/system") {
            return "stop it with `systemctl disable --now etcd`"
        }
        if exists("/etc/init.d/etcd"), exists("/run/openrc") {
            return "stop it with `rc-service etcd stop && rc-update del etcd default`"
        }
        return "stop the process that `ss -ltnp src 127.0.0.1:2379` shows"
    }
}
