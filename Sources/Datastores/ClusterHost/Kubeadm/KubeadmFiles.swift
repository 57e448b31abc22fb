import MeshBase

/// The paths of the files of kubeadm, the kubelet and etcd. Most are not configurable in kubeadm.
enum KubeadmFiles {
    /// The operator's kubeadm documents; optional.
    static let overrides: String = "/etc/edgevpn/kubeadm.yaml"

    private static let kubernetes: String = "/etc/kubernetes"
    static let kubelet: String = "/var/lib/kubelet"
    static let etcd: String = "/var/lib/etcd"

    static let authority: String = kubernetes + "/pki/ca.crt"
    static let authorityKey: String = kubernetes + "/pki/ca.key"
    static let manifests: String = kubernetes + "/manifests"
    static let etcdClient: TLSFiles = TLSFiles(
        in: kubernetes + "/pki/etcd", authority: "ca.crt", pair: "healthcheck-client")
    static let etcdPeer: TLSFiles = TLSFiles(
        in: kubernetes + "/pki/etcd", authority: "ca.crt", pair: "peer")
    static let adminKubeconfig: String = kubernetes + "/admin.conf"
    static let kubeletKubeconfig: String = kubernetes + "/kubelet.conf"
    static let bootstrapKubeconfig: String = kubernetes + "/bootstrap-kubelet.conf"
    static let kubeletConfiguration: String = kubelet + "/config.yaml"
    static let kubeletFlags: String = kubelet + "/kubeadm-flags.env"
    /// Exists once the cluster has issued the kubelet's certificate.
    static let kubeletCertificate: String = kubelet + "/pki/kubelet-client-current.pem"
    static let podLogs: String = "/var/log/pods"
    static let writeAheadLog: String = etcd + "/member/wal"

    /// The files that all servers share, by the names of their entries in a backup.
    static func sharedKeys(in pki: String = authority.parentPath) -> [String: String] {
        let pairs = ["ca", "front-proxy-ca", "etcd/ca"].flatMap { [$0 + ".crt", $0 + ".key"] }
        return Dictionary(
            uniqueKeysWithValues: (pairs + ["sa.key", "sa.pub"]).map {
                ($0.replacing("/", with: "-"), "\(pki)/\($0)")
            })
    }

    /// What kubeadm creates, by directory, with the data last. The operator's static pods and other
    /// files are not listed, and each directory may be a mount point.
    private static let created: [(directory: String, names: [String])] = [
        (
            kubernetes,
            ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd"].map {
                "manifests/\($0).yaml"
            } + [
                "pki", "admin.conf", "super-admin.conf", "controller-manager.conf",
                "scheduler.conf", "bootstrap-kubelet.conf", "kubelet.conf",
            ]
        ),
        (kubelet, ["config.yaml", "instance-config.yaml", "kubeadm-flags.env", "pki"]),
        (etcd, ["member"]),
    ]

    static var directories: [String] { created.map { $0.directory } }

    /// Moves what kubeadm created into a subdirectory `name` of each of its directories.
    static func moveAside(into name: String) throws(HostFailure) {
        for (directory, names) in created {
            let present = names.filter { fileExists("\(directory)/\($0)") }
            guard !present.isEmpty else { continue }
            let backup = "\(directory)/\(name)"
            try ClusterHost.moveAside(backup, suffix: ".earlier")
            try makeDirectory(backup)
            for file in present {
                try makeDirectories("\(backup)/\(file)".parentPath)
                try move("\(directory)/\(file)", to: "\(backup)/\(file)")
            }
        }
    }
}
