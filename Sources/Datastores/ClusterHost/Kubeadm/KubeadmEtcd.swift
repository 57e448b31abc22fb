import JSONCoding
import ClusterModel
import LinuxIO

/// The etcd that kubeadm runs as a static pod.
struct KubeadmEtcd: EtcdInstallation {
    let dataDirectory: String = KubeadmFiles.etcd
    /// The data directory itself is a mount point on Kairos.
    let replacedPart: String = "/member"
    let caKeyFile: String = KubeadmFiles.authorityKey
    /// `state-dir/cluster`
    let directory: String
    /// The image of etcd, on a machine that has no manifest yet.
    var image: String?

    var backupFiles: [String: String] {
        KubeadmFiles.sharedKeys().merging(
            ["kubeadm.yaml": KubeadmFiles.overrides, "pod-subnet": directory + "/pod-subnet"]) {
                $1
            }
    }

    var version: K3sVersion? { try? KubeadmProgram(interrupt: -1).version() }

    func backupFiles(among secrets: String?) throws(HostFailure) -> [String: String] {
        guard let secrets else {
            throw HostFailure(
                "a plain snapshot needs a copy of /etc/kubernetes/pki; pass it with --secrets")
        }
        return KubeadmFiles.sharedKeys(in: secrets)
    }

    func check(_ seed: BackupSeed) throws(HostFailure) {
        try seed.checkVersion(version, of: "Kubernetes")
        try SnapshotFile(path: seed.snapshot).verify(
            kubernetesCA: try readFile(seed.file("ca.crt")))
    }

    static func member(interrupt: Int32) -> LocalEtcd {
        LocalEtcd(
            clientFiles: KubeadmFiles.etcdClient, peerFiles: KubeadmFiles.etcdPeer,
            dataDirectory: KubeadmFiles.etcd, interrupt: interrupt)
    }

    func checkReadiness(_ record: HostRecord) throws(HostFailure) {
        try KubeadmDriver.api(.server, interrupt: -1).checkReadiness()
    }

    /// Another cluster's snapshot is never accepted, because its CA keys are not in the file.
    func verify(_ snapshot: SnapshotFile, _ record: HostRecord, allowsForeign: Bool)
        throws(HostFailure)
    {
        try snapshot.verify(kubernetesCA: try readFile(KubeadmFiles.authority))
    }

    /// Uses the programs in the pod's image, whose version matches the data.
    func withWorkspace(at directory: String, _ body: (EtcdWorkspace) throws(HostFailure) -> Void)
        throws(HostFailure)
    {
        let image = if let image { image } else { try installedImage() }
        try Containerd.withFiles(ofImage: image) { root throws(HostFailure) in
            let workspace = try EtcdWorkspace(directory: directory) { name in
                ChildCommand.find(name, in: ChildProcess.searchPath.map { root + $0 })
                    ?? locateProgram(name)
            }
            try body(workspace)
        }
    }

    private func installedImage() throws(HostFailure) -> String {
        let manifest = KubeadmFiles.manifests + "/etcd.yaml"
        guard
            case .array(let containers)? = JSONValue(try readYAMLFile(manifest))["spec"]?[
                "containers"],
            let etcd = containers.first(where: { $0["name"]?.string == "etcd" })
                ?? containers.first,
            let image = etcd["image"]?.string
        else {
            throw HostFailure("\(manifest) specifies no image")
        }
        return image
    }
}
