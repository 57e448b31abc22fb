import JSONCoding
import ClusterModel
import Cryptography
import Glibc
import LinuxIO
import MeshBase
import NetAddress

/// Takes a machine through `kubeadm init` or `kubeadm join`, and issues grants for other machines.
/// Every step can be repeated after a crash.
struct KubeadmSetup {
    let setup: DatastoreSetup
    /// The executor's directory.
    let directory: String
    /// Stops a running command when readable.
    let interrupt: Int32

    /// Image pulls on a slow link. Finished layers are kept for the next attempt.
    private static let preflightLimit: Duration = .seconds(480)

    private var kubeadm: KubeadmProgram { KubeadmProgram(interrupt: interrupt) }
    private var initFile: String { directory + "/kubeadm-init.yaml" }
    /// Secret; removed once the machine has joined.
    private var joinFile: String { directory + "/kubeadm-join.yaml" }
    private var discoveryFile: String { directory + "/kubeadm-discovery.yaml" }
    private var finishedMarker: String { directory + "/kubeadm-finished" }

    var isFinished: Bool { fileExists(finishedMarker) }

    // MARK: - The first server

    func prepareInit(_ record: HostRecord) throws(HostFailure) {
        guard !isFinished else { return }
        try writeInitFile(record, to: initFile)
        try PodNetwork.store(subnet: try configuration(for: record).podSubnet, in: directory)
        // The checks reject the files of an earlier attempt, which passed them already.
        guard !fileExists(KubeadmFiles.adminKubeconfig), !fileExists(KubeadmFiles.writeAheadLog)
        else { return }
        try kubeadm.run(
            ["init", "phase", "preflight", "--config", initFile], limit: Self.preflightLimit)
    }

    /// `kubeadm init` then keeps the CAs and the data that it finds.
    func load(_ seed: BackupSeed, _ record: HostRecord) throws(HostFailure) {
        try KubeadmFiles.moveAside(into: "unfinished-rebuild")
        if !fileExists(KubeadmFiles.overrides) {
            try seed.install("kubeadm.yaml", at: KubeadmFiles.overrides)
        }
        try prepareInit(record)
        if seed.has("pod-subnet"),
            try PodNetwork.subnet(in: seed.path) != PodNetwork.subnet(in: directory)
        {
            throw HostFailure(
                "podSubnet in \(KubeadmFiles.overrides) differs from the backup's; remove that file"
            )
        }
        for (name, file) in KubeadmFiles.sharedKeys() { try seed.install(name, at: file) }
        let images = try kubeadm.run(["config", "images", "list", "--config", initFile])
        guard let image = images.split(separator: "\n").last(where: { $0.contains("/etcd:") })
        else {
            throw HostFailure("kubeadm lists no image of etcd")
        }
        try EtcdRestore(
            KubeadmEtcd(directory: directory, image: String(image)), directory: directory
        )
        .createData(from: seed.snapshot, record)
    }

    func runInit(_ record: HostRecord, _ api: KubernetesClient, until deadline: BootInstant)
        throws(HostFailure)
    {
        try kubeadm.run(
            ["init", "--config", initFile, "--skip-phases=preflight", "--skip-token-print"],
            limit: deadline - now)
        // Each machine routes to the other Nodes' pods, and since Kubernetes 1.32 a kubelet may read
        // only its own Node.
        let name: JSONValue = "edgevpn-swift:read-nodes"
        let group = "rbac.authorization.k8s.io"
        try api.create(
            .clusterRoles,
            [
                "apiVersion": "\(group)/v1", "kind": "ClusterRole", "metadata": ["name": name],
                "rules": [["apiGroups": [""], "resources": ["nodes"], "verbs": ["get", "list"]]],
            ])
        try api.create(
            .clusterRoleBindings,
            [
                "apiVersion": "\(group)/v1", "kind": "ClusterRoleBinding",
                "metadata": ["name": name],
                "roleRef": ["apiGroup": .string(group), "kind": "ClusterRole", "name": name],
                "subjects": [
                    ["apiGroup": .string(group), "kind": "Group", "name": "system:nodes"]
                ],
            ])
        try finish(record, api)
    }

    /// Labels a server as K3s does, which is how workers recognize it.
    private func finish(_ record: HostRecord, _ api: KubernetesClient) throws(HostFailure) {
        if record.role == .server {
            try api.patch(
                .nodes, record.nodeName(in: directory),
                ["metadata": ["labels": ["node-role.kubernetes.io/etcd": "true"]]])
        }
        try writeFile(finishedMarker, [])
    }

    // MARK: - Grants

    /// Creates a bootstrap token, which replaces the joiner's earlier ones.
    func grant(
        _ record: HostRecord, to joiner: HostIdentity, role: DatastoreRole, _ api: KubernetesClient
    ) throws(HostFailure) -> KubeadmGrant {
        try api.removeAgentTokens(of: joiner.name)
        let output = try kubeadm.run([
            "token", "create", "--kubeconfig", KubeadmFiles.adminKubeconfig, "--ttl",
            KubeadmGrant.lifetime, "--description", K3sBootstrapToken.description(of: joiner.name),
        ])
        guard let token = K3sBootstrapToken(output.prefix { !$0.isWhitespace }) else {
            throw HostFailure("`kubeadm token create` printed no token")
        }
        do throws(HostFailure) {
            return KubeadmGrant(
                token: token,
                certificateKey: role == .server ? try uploadCertificates(record, token, api) : nil,
                podSubnet: try PodNetwork.subnet(in: directory),
                authority: try readFile(KubeadmFiles.authority))
        } catch {
            try? api.removeAgentTokens(of: joiner.name)
            throw error
        }
    }

    /// Stores the CA keys, encrypted with a new key, in a Secret that is deleted with `token`.
    ///
    /// - Returns: the key.
    private func uploadCertificates(
        _ record: HostRecord, _ token: K3sBootstrapToken, _ api: KubernetesClient
    ) throws(HostFailure) -> String {
        let key = SystemRandom.bytes(32).hex
        let file = directory + "/kubeadm-upload.yaml"
        try writeInitFile(record, to: file, certificateKey: key)
        defer {
            removeFile(file)
            // Each upload creates this token (cmd/kubeadm/app/phases/copycerts/copycerts.go).
            try? api.removeTokens(described: "Proxy for managing TTL for the kubeadm-certs secret")
        }
        try kubeadm.run([
            "init", "phase", "upload-certs", "--upload-certs", "--skip-certificate-key-print",
            "--config", file,
        ])
        // kubeadm would keep the Secret for two hours. A token's first six characters are public.
        let owner = "bootstrap-token-" + token.text.prefix(6)
        guard let uid = try api.get(.secrets, owner, as: KubernetesObject.self)?.metadata.uid
        else { throw HostFailure("the Secret of the new bootstrap token does not exist") }
        let reference: JSONValue = [
            "apiVersion": "v1", "kind": "Secret", "name": .string(owner),
            "uid": .string(uid),
        ]
        try api.patch(.secrets, "kubeadm-certs", ["metadata": ["ownerReferences": [reference]]])
        return key
    }

    // MARK: - Joining

    func prepareJoin(_ record: HostRecord, secret: [UInt8]) throws(HostFailure) {
        guard let grant = KubeadmGrant(decoding: secret, role: record.role) else {
            throw HostFailure("the join grant is malformed")
        }
        guard sha256(grant.authority) == record.cluster.caHash else {
            throw HostFailure("the CA in the join grant does not match the certified CA")
        }
        if fileExists(joinFile) { try discardJoin() }
        try PodNetwork.store(subnet: "\(grant.podSubnet)", in: directory)
        // A worker's kubelet keeps using the address at which kubeadm discovered the cluster.
        let server = try apiAddress(record)
        try writeFile(
            discoveryFile, Array(KubeadmConfiguration.discoveryText(grant, server: server).utf8))
        let text = try configuration(for: record).joinText(
            record.identity, grant, discoveryFile: discoveryFile)
        try writeFile(joinFile, Array(text.utf8))
        // Otherwise a worker's kubelet logs an error every second.
        try makeDirectories(KubeadmFiles.manifests)
    }

    /// Whether an interrupted join got so far that it must be continued. A server's etcd member may
    /// already count toward the quorum.
    func mustResumeJoin(_ record: HostRecord) -> Bool {
        fileExists(
            record.role == .server ? KubeadmFiles.writeAheadLog : KubeadmFiles.kubeletCertificate)
    }

    func runJoin(_ record: HostRecord, _ api: KubernetesClient, until deadline: BootInstant)
        throws(HostFailure)
    {
        if !mustResumeJoin(record) {
            try kubeadm.run(["join", "--config", joinFile], limit: deadline - now)
        } else if record.role == .server {
            try resumeServerJoin(record, until: deadline)
        }
        try finish(record, api)
        removeFile(joinFile)
        // Only a server may delete its token. Any other token expires by itself.
        if record.role == .server { try? api.removeAgentTokens(of: record.name) }
    }

    func discardJoin() throws(HostFailure) {
        try KubeadmFiles.moveAside(into: "unfinished-join")
        removeFile(joinFile)
    }

    /// Lets the kubelet of an interrupted server start, even though its token may have expired, by
    /// signing its bootstrap credentials with the CA key that this machine already has.
    func prepareResumption(_ record: HostRecord) throws(HostFailure) {
        if !fileExists(KubeadmFiles.kubeletCertificate) { try writeBootstrapKubeconfig(record) }
    }

    /// Lets a server's kubelet request a certificate in place of an expired one.
    func replaceExpiredCertificate(_ record: HostRecord) throws(HostFailure) {
        let wasInterrupted =
            !fileExists(KubeadmFiles.kubeletKubeconfig)
            && !fileExists(KubeadmFiles.bootstrapKubeconfig)
        // Credentials that were signed while the clock was ahead are not valid yet.
        let isPostdated =
            !fileExists(KubeadmFiles.kubeletCertificate)
            && modificationTime(KubeadmFiles.bootstrapKubeconfig) > time(nil) + 60
        guard isFinished, wasInterrupted || isPostdated || KubeletCertificate.hasExpired else {
            return
        }
        try writeBootstrapKubeconfig(record)
        // This is a link to a dated file, which stays.
        removeFile(KubeadmFiles.kubeletCertificate)
    }

    private func writeBootstrapKubeconfig(_ record: HostRecord) throws(HostFailure) {
        try writeInitFile(record, to: initFile, isLocal: true)
        removeFile(KubeadmFiles.kubeletKubeconfig)
        try kubeadm.run(["init", "phase", "kubeconfig", "kubelet", "--config", initFile])
        try move(KubeadmFiles.kubeletKubeconfig, to: KubeadmFiles.bootstrapKubeconfig)
    }

    /// The steps of `kubeadm join` that follow the first start of etcd. kubeadm cannot repeat them.
    private func resumeServerJoin(_ record: HostRecord, until deadline: BootInstant)
        throws(HostFailure)
    {
        let etcd = EtcdClient(KubeadmFiles.etcdClient, interrupt: interrupt)
        while true {
            do throws(HostFailure) {
                guard let server = record.reachableServer(port: EtcdPlan.clientPort) else {
                    throw HostFailure("no other etcd member is reachable")
                }
                let own = try etcd.members(at: [server]).first { $0.ipv4 == record.address }
                if let own, own.isLearner, let rejection = try etcd.promote(own.id, at: [server]) {
                    throw HostFailure(rejection.rawValue)
                }
                break
            } catch {
                guard now < deadline, !isReadable(interrupt, within: 1_000) else { throw error }
            }
        }
        try writeInitFile(record, to: initFile)
        try kubeadm.run(
            ["init", "phase", "mark-control-plane", "--config", initFile], limit: deadline - now)
        guard fileExists(KubeadmFiles.kubeletCertificate) else {
            throw HostFailure("the kubelet has no certificate yet")
        }
        removeFile(KubeadmFiles.bootstrapKubeconfig)
    }

    // MARK: - Configuration

    private func writeInitFile(
        _ record: HostRecord, to file: String, isLocal: Bool = false, certificateKey: String? = nil
    ) throws(HostFailure) {
        let endpoint = KubeadmConfiguration.Endpoint(
            address: try apiAddress(record), zone: setup.zone)
        let text = try configuration(for: record).initText(
            record.identity, version: try kubeadm.version().text,
            endpoint: isLocal ? nil : endpoint, certificateKey: certificateKey)
        try writeFile(file, Array(text.utf8))
    }

    private func apiAddress(_ record: HostRecord) throws(HostFailure) -> IPAddress {
        guard let address = setup.apiAddress(record.address) else {
            throw HostFailure("the mesh's IPv4 range has no room for the shared API address")
        }
        return address
    }

    private func configuration(for record: HostRecord) throws(HostFailure) -> KubeadmConfiguration {
        do {
            var configuration = try KubeadmConfiguration.load()
            configuration.inheritedName = record.inheritedName
            configuration.needsCgroupfs = Containerd.installed?.needsCgroupfs ?? false
            configuration.hasSwap =
                ((try? readText("/proc/swaps")) ?? "").split(separator: "\n").count > 1
            return configuration
        } catch {
            throw HostFailure(error.description)
        }
    }

    private var now: BootInstant { SystemClock.boot() }
}

extension HostRecord {
    /// Another server that accepts connections on `port`.
    func reachableServer(port: Int) -> IPAddress? {
        endpoints.first { $0 != address && answers($0, port: port) }
    }
}
