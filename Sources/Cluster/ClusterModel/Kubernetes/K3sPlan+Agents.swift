/// `k3s server` skips unknown keys in its configuration files, but `k3s agent` exits on them (K3s
/// v1.34, pkg/configfilearg/defaultparser.go). A machine does not know its role in advance, so its
/// files may hold keys of both.
extension K3sPlan {
    /// The flags of `k3s server` that `k3s agent` lacks (K3s v1.21 to v1.38, pkg/cli/cmds/server.go
    /// and agent.go), except those with one of ``serverOnlyPrefixes``.
    private static let serverOnlyFlags: Set<String> = criticalKeys.union([
        "advertise-address", "advertise-port", "agent-token", "agent-token-file",
        "apiserver-bind-address", "apiserver-port", "cluster-init", "cluster-reset",
        "cluster-reset-restore-path", "default-local-storage-path", "disable-agent",
        "disable-apiserver", "disable-controller-manager", "disable-etcd", "disable-kube-proxy",
        "disable-scheduler", "helm-controller-arg", "helm-job-image", "https-listen-port",
        "kine-tls", "kube-apiserver-arg", "kube-cloud-controller-arg",
        "kube-cloud-controller-manager-arg", "kube-controller-arg", "kube-controller-manager-arg",
        "kube-scheduler-arg", "no-deploy", "node-registration-restrictions",
        "service-node-port-range", "servicelb-blocked-ports", "servicelb-namespace",
        "supervisor-metrics", "supervisor-port", "system-default-registry",
    ])
    private static let serverOnlyPrefixes = ["datastore-", "etcd-", "tls-san", "write-kubeconfig"]

    /// Returns the keys that only a server accepts, sorted.
    package static func serverOnlyKeys(in config: K3sConfig) -> [String] {
        config.keys.sorted().filter { key in
            serverOnlyFlags.contains(key) || serverOnlyPrefixes.contains { key.hasPrefix($0) }
        }
    }
}
