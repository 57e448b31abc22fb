import ClusterModel
import MeshBase
import NetAddress

/// Upstream Kubernetes: servers are control-plane nodes with stacked etcd, and agents are workers.
///
/// The process that ``DatastoreHost`` starts is the kubelet. kubeadm runs once, right after that.
final class KubeadmDriver: TokenDriver {
    let name: String = "Kubernetes"
    let kind: String = "kubeadm/1"
    let logName: String = "kubelet.log"
    let caDependsOnClock: Bool = true
    let joinLock: any ServerJoinLock
    let etcd: LocalEtcd?
    let coreDNS: CoreDNSZone?

    /// These ports speak plain HTTP, so probing them leaves no TLS errors in the logs.
    private static let kubeletHealthPort: Int = 10248
    private static let etcdMetricsPort: Int = 2381
    private static let loopback: IPAddress = .v4(0x7F00_0001)

    private let kubeadm: KubeadmSetup
    private let etcdClient: EtcdClient
    /// `nil` on a machine that never becomes a server.
    private let images: ImagePull?
    private let directory: String
    private let interface: String
    private let interrupt: Int32
    private let usesSystemd: Bool
    private var heartbeats: KubeletHeartbeats = KubeletHeartbeats()
    private var certificateProblem: String?

    init(setup: DatastoreSetup, directory: String, interrupt: Int32) {
        kubeadm = KubeadmSetup(setup: setup, directory: directory, interrupt: interrupt)
        etcdClient = EtcdClient(KubeadmFiles.etcdClient, interrupt: interrupt)
        etcd = KubeadmEtcd.member(interrupt: interrupt)
        coreDNS = setup.podZone.map(CoreDNSZone.kubeadm)
        images =
            setup.config.clusterRole == .agent ? nil : ImagePull(file: directory + ".images.yaml")
        self.directory = directory
        self.interrupt = interrupt
        interface = setup.config.interfaceName ?? ""
        usesSystemd = setup.config.initSystem != .supervise && systemdHasUnit(unit: "kubelet")
        joinLock = KubernetesJoinLock(Self.api(.server, interrupt: interrupt))
    }

    func service(child: SupervisedService) -> any InitSystem {
        KubeletService(child: usesSystemd ? nil : child, directory: directory, interface: interface)
    }

    // MARK: - Data

    func holdsData() -> Bool {
        fileExists(KubeadmFiles.writeAheadLog) || fileExists(KubeadmFiles.kubeletKubeconfig)
    }

    func authority(_ record: HostRecord?) throws(HostFailure) -> [UInt8] {
        try readFile(KubeadmFiles.authority)
    }

    func memberLossReason(_ record: HostRecord) -> String? {
        fileExists(KubeadmFiles.writeAheadLog) ? nil : "the etcd data is missing on this machine"
    }

    /// A removed etcd member exits, and only the other members can tell why.
    func removal(_ record: HostRecord) -> String? {
        guard record.role == .server,
            !answers(Self.loopback, port: Self.etcdMetricsPort),
            let server = record.reachableServer(port: EtcdPlan.clientPort),
            let members = try? etcdClient.members(at: [server]),
            !members.contains(where: { $0.ipv4 == record.address })
        else { return nil }
        return "this server was removed from the cluster"
    }

    /// A running kubelet does not register its Node again, and only a join gives a worker new credentials.
    func agentLossReason(_ record: HostRecord) -> String? {
        if kubeadm.isFinished, KubeletCertificate.hasExpired {
            return "the kubelet's certificate has expired"
        }
        guard kubeadm.isFinished, let nodes = try? nodes(record),
            !nodes.contains(where: { isOwn($0, record) })
        else { return nil }
        return "this machine's Node was deleted"
    }

    /// ``KubeletService/stop()`` has done this already. Repeating it reports what is left.
    func stopWorkloads(_ record: HostRecord?) -> [String] {
        record == nil ? [] : Workloads.kubeadm(directory: directory, interface: interface).stop()
    }

    func setDataAside(_ record: HostRecord?, generation: UInt32) throws(HostFailure) {
        // Without a record, the files on this machine are not the mesh's.
        guard record != nil else { return }
        PodNetwork.removeConfiguration()
        try KubeadmFiles.moveAside(into: "fenced-g\(generation)")
    }

    var serverCredentials: ServerCredentials.Layout? {
        ServerCredentials.Layout(
            authority: try? readFile(KubeadmFiles.authority),
            parent: KubeadmFiles.adminKubeconfig.parentPath, authorityFile: "pki/ca.crt",
            secrets: [
                "admin.conf", "super-admin.conf", "controller-manager.conf", "scheduler.conf",
                "pki",
            ])
    }

    // MARK: - Starting

    func prepareBootstrap(_ record: HostRecord, _ identity: HostIdentity) throws(HostFailure) {
        try Containerd.installed?.prepare()
        try kubeadm.prepareInit(record)
    }

    func load(_ seed: BackupSeed, _ record: HostRecord) throws(HostFailure) {
        try Containerd.installed?.prepare()
        try kubeadm.load(seed, record)
    }

    func prepareRequest() throws(HostFailure) {
        try Containerd.installed?.prepare()
        try images?.advance()
    }

    func prepareJoin(_ record: HostRecord, secret: [UInt8]) throws(HostFailure) {
        try kubeadm.prepareJoin(record, secret: secret)
    }

    func configure(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {
        guard record.phase == .joining, !kubeadm.isFinished, kubeadm.mustResumeJoin(record) else {
            return
        }
        try kubeadm.prepareResumption(record)
    }

    func hostSteps(_ record: HostRecord) -> [HostStep] {
        [HostStep(.kubeletCertificate) { () throws(HostFailure) in try self.renewKubelet(record) }]
    }

    private func renewKubelet(_ record: HostRecord) throws(HostFailure) {
        certificateProblem = nil
        guard record.phase == .server else { return }
        do throws(HostFailure) {
            try kubeadm.replaceExpiredCertificate(record)
        } catch {
            certificateProblem = "\(FindingCode.kubeletCertificate.text): \(error)"
            throw error
        }
    }

    func command(_ record: HostRecord) -> [String] { KubeletService.command }

    func completeStart(_ record: HostRecord, until deadline: BootInstant) throws(HostFailure) {
        guard !kubeadm.isFinished else { return }
        if record.phase == .bootstrapping {
            try kubeadm.runInit(record, api(.server), until: deadline)
        } else {
            try kubeadm.runJoin(record, api(.server), until: deadline)
        }
    }

    func hasJoined(_ record: HostRecord) -> Bool { kubeadm.isFinished }

    func mayHoldStaleGrant(_ record: HostRecord) -> Bool {
        !kubeadm.isFinished && !kubeadm.mustResumeJoin(record)
    }

    func discardJoin() throws(HostFailure) { try kubeadm.discardJoin() }

    /// Nothing to change: the kubelet starts only after ``memberLossReason(_:)`` has found the data.
    func settle(_ record: HostRecord) {}

    // MARK: - Running

    func checkReadiness(_ record: HostRecord) throws(HostFailure) {
        guard answers(Self.loopback, port: Self.kubeletHealthPort) else {
            throw HostFailure(certificateProblem ?? "the kubelet is not running; see its log")
        }
        guard record.role == .server else { return }
        do throws(HostFailure) {
            try api(.server).checkReadiness()
        } catch {
            guard !answers(Self.loopback, port: Self.etcdMetricsPort),
                let cause = etcdOutput(record).flatMap(DatastoreLog.exitCause(in:))
            else { throw error }
            throw HostFailure("etcd is not running: \(cause)")
        }
    }

    /// The kubelet keeps one numbered file for each start of a container.
    func etcdOutput(_ record: HostRecord) -> String? {
        let logs = directoryEntries(KubeadmFiles.podLogs)
            .filter { $0.hasPrefix("kube-system_etcd-\(record.nodeName(in: directory))_") }
            .map { "\(KubeadmFiles.podLogs)/\($0)/etcd" }
            .flatMap { pod in directoryEntries(pod).map { "\(pod)/\($0)" } }
            .filter { $0.hasSuffix(".log") }
        guard let latest = logs.max(by: { modificationTime($0) < modificationTime($1) }) else {
            return nil
        }
        // Each line starts with a timestamp, the stream and a flag.
        return readLogLines(latest).split(separator: "\n")
            .compactMap { $0.split(separator: " ", maxSplits: 3).last }.joined(separator: "\n")
    }

    func nodes(_ record: HostRecord) throws(HostFailure) -> [DatastoreNode] {
        let nodes = DatastoreNode.applyingNameLabels(try api(record.role).nodes(own: nil))
        guard record.role == .server else { return nodes }
        return try api(.server).namingHeirs(
            combine(nodes, with: try etcdClient.members(at: [record.address])))
    }

    func kubernetes(_ role: DatastoreRole) -> KubernetesClient? { api(role) }

    func isOwn(_ node: DatastoreNode, _ record: HostRecord) -> Bool {
        node.name == record.name || node.objectName == record.inheritedName
    }

    func connectPods(of nodes: [DatastoreNode], _ record: HostRecord) throws(HostFailure) {
        let network = PodNetwork(
            of: record.name, among: nodes, subnet: try PodNetwork.subnet(in: directory))
        try network?.apply(interface: interface)
    }

    // MARK: - Other machines

    func grant(
        _ record: HostRecord, to joiner: HostIdentity, role: DatastoreRole
    ) throws(HostFailure) -> [UInt8]? {
        let secret = try kubeadm.grant(record, to: joiner, role: role, api(.server)).encoded
        guard secret.count <= DatastoreGrant.secretLimit else {
            throw HostFailure("\(KubeadmFiles.authority) is too large for a join grant")
        }
        return secret
    }

    /// The member goes first: without its Node it would still count toward the quorum.
    func remove(_ node: DatastoreNode, _ record: HostRecord) throws(HostFailure) {
        try etcd?.removeMember(of: node, own: record.address)
        try api(.server).removeAgentTokens(of: node.name)
        try api(.server).delete(.nodes, node.objectName)
    }

    func isSilent(_ node: DatastoreNode, at now: BootInstant) -> Bool {
        heartbeats.isSilent(
            node.name, renewal: api(.server).leaseRenewal(of: node.objectName), at: now)
    }

    private func api(_ role: DatastoreRole) -> KubernetesClient {
        Self.api(role, interrupt: interrupt)
    }

    /// A server queries its own API server, because the shared address may lead to another one.
    static func api(_ role: DatastoreRole, interrupt: Int32) -> KubernetesClient {
        var client = KubernetesClient(
            kubeconfig: role == .server
                ? KubeadmFiles.adminKubeconfig : KubeadmFiles.kubeletKubeconfig,
            interrupt: interrupt)
        if role == .server { client.address = loopback }
        return client
    }
}
