import ClusterModel
import Configuration
import MeshBase
import NetAddress

extension Datastore {
    /// Upstream Kubernetes, set up by kubeadm, with etcd on the control-plane nodes.
    package static let kubeadm: Datastore = {
        var kind = DatastoreKind("kubeadm")
        kind.isKubernetes = true
        kind.isRestorable = true
        kind.needsPodNetwork = true
        kind.inheritsNodes = true
        // Kubernetes copies a Node's name to the label `kubernetes.io/hostname` (at most 63
        // characters).
        kind.nameLimit = 63
        kind.serverPorts = [2379, 2380, 6443, 10250]
        kind.agentPorts = [10250]
        kind.privatePorts = kind.serverPorts
        kind.serviceRange = IPPrefix(KubeadmConfiguration.defaultServiceSubnet)
        var datastore = Datastore(kind: kind, check: checkKubeadm) { setup in
            DatastoreRunner { KubeadmDriver(setup: setup, directory: $0.directory, interrupt: $1) }
        }
        datastore.needsSnapshots = true
        datastore.dataDirectories = { _ in KubeadmFiles.directories }
        datastore.etcd = { _, _ in KubeadmEtcd.member(interrupt: -1) }
        datastore.restore = { _, directory in
            EtcdRestore(KubeadmEtcd(directory: directory), directory: directory)
        }
        datastore.adminKubeconfig = { _ in KubeadmFiles.adminKubeconfig }
        datastore.servesLAN = { _ in (try? KubeadmConfiguration.load())?.hasCertificateNames == true
        }
        return datastore
    }()
}

private func checkKubeadm(_ setup: DatastoreSetup) throws(DatastorePreflightError) {
    let missing = ["kubeadm", "kubelet"].filter { locateProgram($0) == nil }
    guard missing.isEmpty else {
        try DatastorePreflightError.checkMode(of: missing, for: Datastore.kubeadm.kind)
        throw DatastorePreflightError(
            message: "--cluster kubeadm: \(missing.joined(separator: ", ")) not found",
            fix: "install kubeadm and kubelet, or pass --role none")
    }
    // The rest matters only for setup, and must not keep a member of the cluster off the mesh.
    guard let state = setup.stateDirectory,
        !fileExists(ClusterRecordFile.path(inStateDirectory: state))
    else { return }
    do throws(ConfigError) {
        _ = try KubeadmConfiguration.load()
    } catch {
        throw DatastorePreflightError(
            message: "\(error.path)\(error.line.map { ":\($0)" } ?? ""): \(error.message)",
            fix: error.fix)
    }
    let oldest = KubeadmProgram.oldestMinorVersion
    if let version = try? KubeadmProgram(interrupt: -1).version(), version.minor < oldest {
        throw DatastorePreflightError(
            message: "--cluster kubeadm: kubeadm \(version.text) is too old",
            fix: "install Kubernetes 1.\(oldest) or later, or pass --role none")
    }
}

extension KubeadmConfiguration {
    /// Reads the operator's file, if there is one.
    static func load() throws(ConfigError) -> KubeadmConfiguration {
        let file = KubeadmFiles.overrides
        var text = ""
        do throws(HostFailure) {
            if fileExists(file) { text = try readText(file) }
        } catch {
            throw ConfigError(path: file, message: "\(error)", fix: "fix or remove the file")
        }
        return try KubeadmConfiguration(overrides: text, file: file)
    }
}
