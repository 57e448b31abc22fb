import ClusterModel
import Configuration
import Cryptography
import LinuxIO
import MeshBase
import NetAddress

extension Datastore {
    package static let k0s: Datastore = {
        var kind = DatastoreKind("k0s")
        kind.options = ["k3s-binary", "k3s-data-dir"]
        kind.isKubernetes = true
        kind.isExperimental = true
        // k0s derives longer names from a Node's name, and exits if that has 55 characters.
        kind.nameLimit = 54
        // kube-router exchanges the pod routes by BGP, on port 179.
        kind.serverPorts = [179, 2380, 6443, 8132, 9443, 10250]
        kind.agentPorts = [179, 10250]
        kind.privatePorts = kind.serverPorts.filter { $0 != 179 }
        kind.serviceRange = K0sConfiguration.networks.last
        var datastore = Datastore(kind: kind) { [kind] setup throws(DatastorePreflightError) in
            try DatastorePreflightError.check(K0sSettings(setup).program, for: kind)
        } runner: { setup in
            .k0s(K0sSettings(setup))
        }
        datastore.adminKubeconfig = { K0sSettings($0).dataDirectory + "/pki/admin.conf" }
        datastore.dataDirectories = { [K0sSettings($0).dataDirectory] }
        datastore.etcd = { setup, _ in K0sSettings(setup).etcd(interrupt: -1) }
        return datastore
    }()
}

extension DatastoreRunner {
    package static func k0s(_ settings: K0sSettings) -> DatastoreRunner {
        DatastoreRunner { K0sDriver(settings: settings, directory: $0.directory, interrupt: $1) }
    }
}

/// The paths of k0s on this machine.
package struct K0sSettings: Sendable {
    /// A path, or a name in the standard directories.
    package var program = "k0s"
    package var dataDirectory = "/var/lib/k0s"
    /// Holds the files of ``K0sRoleSettings``.
    package var configDirectory = K0sRoleSettings.defaultDirectory
    package var runDirectory = "/run/k0s"
    /// kube-router's CNI configuration.
    package var networkConfiguration = "/etc/cni/net.d/10-kuberouter.conflist"
    /// Returns the additional names and addresses of the API, given a server's address.
    package var apiNames: @Sendable (IPAddress) -> [String] = { _ in [] }

    package init() {}

    init(_ setup: DatastoreSetup) {
        if let program = setup.config.k3sBinary { self.program = program }
        if let directory = setup.config.k3sDataDirectory { dataDirectory = directory }
        apiNames = setup.apiNames
    }

    /// pkg/component/controller/etcd.go
    func etcd(interrupt: Int32) -> LocalEtcd {
        let pki = dataDirectory + "/pki"
        return LocalEtcd(
            clientFiles: TLSFiles(in: pki, authority: "etcd/ca.crt", pair: "apiserver-etcd-client"),
            peerFiles: TLSFiles(in: pki, authority: "etcd/ca.crt", pair: "etcd/peer"),
            dataDirectory: dataDirectory + "/etcd", servesMesh: false, interrupt: interrupt)
    }
}

/// Runs k0s: servers are controllers that also run pods, and agents are workers. Paths in the comments are
/// those of k0s v1.36.3+k0s.2.
final class K0sDriver: TokenDriver {
    private let settings: K0sSettings
    private let directory: String
    private let interrupt: Int32
    /// Uses a server's admin kubeconfig.
    private let control: KubernetesClient

    /// Milliseconds.
    private static let limit = 20_000

    init(settings: K0sSettings, directory: String, interrupt: Int32) {
        self.settings = settings
        self.directory = directory
        self.interrupt = interrupt
        control = KubernetesClient(
            kubeconfig: settings.dataDirectory + "/pki/admin.conf",
            interrupt: interrupt)
        joinLock = KubernetesJoinLock(control)
    }

    let name = "k0s"
    let kind = "k0s/1"
    let caDependsOnClock = true
    let joinLock: any ServerJoinLock

    private var data: String { settings.dataDirectory }
    private var configuration: String { directory + "/k0s.yaml" }
    /// Secret. Removed once this machine has joined.
    private var tokenFile: String { directory + "/token" }
    private var authorityFile: String { data + "/pki/ca.crt" }

    func holdsData() throws(HostFailure) -> Bool {
        fileExists(data + "/etcd/member/wal") || fileExists(data + "/kubelet.conf")
    }

    func authority(_ record: HostRecord?) throws(HostFailure) -> [UInt8] {
        try readFile(authorityFile)
    }

    func prepareBootstrap(_ record: HostRecord, _ identity: HostIdentity) throws(HostFailure) {
        try configure(record, servers: [])
    }

    func settle(_ record: HostRecord) throws(HostFailure) {
        removeFile(tokenFile)
    }

    /// Rewrites a controller's configuration for each start, because its names may have changed.
    func configure(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {
        guard record.role == .server else { return }
        if let network = K0sConfiguration.networks.first(where: { $0.contains(record.address) }) {
            throw HostFailure(
                "the mesh address \(record.address) is in \(network), which k0s uses itself; "
                    + "create a token with another IPv4 range")
        }
        let own = ["\(record.address)", "\(record.ipv6)", record.dnsName]
        let names = own + settings.apiNames(record.address).filter { !own.contains($0) }
        let text = K0sConfiguration(
            address: record.address, name: record.name, certificateNames: names
        ).text
        if let known = try? readText(configuration), known == text { return }
        try makeDirectory(directory)
        try writeFile(configuration, Array(text.utf8))
    }

    /// A controller bootstraps without a token, joins with one, and resumes if it has data.
    func command(_ record: HostRecord) throws(HostFailure) -> [String] {
        let extras = K0sRoleSettings(directory: settings.configDirectory)
        let given = try extras.arguments(record.role)
        var words = [locateProgram(settings.program) ?? settings.program]
        // A controller taints its Node by default, so three servers alone would run no pods
        // (cmd/controller/controller.go). The last occurrence of a flag wins.
        words += record.role == .server ? ["controller", "--no-taints"] : ["worker"]
        let kubeletFlag = "--kubelet-extra-args="
        words += given.filter { !$0.hasPrefix(kubeletFlag) } + ["--data-dir", data]
        if record.role == .server { words += ["--config", configuration, "--enable-worker"] }
        let kubelet =
            given.filter { $0.hasPrefix(kubeletFlag) }.map {
                String($0.dropFirst(kubeletFlag.count))
            }
            + ["--node-ip=\(record.address)", "--hostname-override=\(record.name)"]
        words.append(kubeletFlag + kubelet.joined(separator: " "))
        switch record.phase {
        case .bootstrapping: break
        case .joining: words += ["--token-file", tokenFile]
        case .agent: if fileExists(tokenFile) { words += ["--token-file", tokenFile] }
        case .server:
            guard try holdsData() else { throw HostFailure("k0s has lost its data") }
        }
        return withVariables(from: extras.environmentFile(record.role), words)
    }

    func checkReadiness(_ record: HostRecord) throws(HostFailure) {
        if record.role == .agent {
            guard fileExists(data + "/kubelet.conf") else {
                throw HostFailure("the worker has no credentials yet")
            }
            // k0s needs the token only once, and it could admit more machines.
            removeFile(tokenFile)
            return
        }
        try control.checkReadiness()
    }

    /// On a server, a Node is a controller if an etcd member belongs to it, and otherwise a
    /// worker. A worker relies on the Nodes' role labels, and may see only its own Node.
    func nodes(_ record: HostRecord) throws(HostFailure) -> [DatastoreNode] {
        guard record.role == .server else {
            return try kubelet.nodes(own: record.name, serverRole: "control-plane")
        }
        let nodes = try control.nodes(own: nil, serverRole: "control-plane")
        return combine(nodes, with: try etcd?.members(at: record.address) ?? [])
    }

    private var kubelet: KubernetesClient {
        // kubelet.conf always points at the controller that admitted this worker, which may be
        // gone. The kubelet uses the load balancer's copy (pkg/component/worker/nllb/reconciler.go).
        let balanced = settings.runDirectory + "/nllb/kubeconfig.yaml"
        return KubernetesClient(
            kubeconfig: fileExists(balanced) ? balanced : data + "/kubelet.conf",
            interrupt: interrupt)
    }

    func kubernetes(_ role: DatastoreRole) -> KubernetesClient? {
        role == .server ? control : kubelet
    }

    var etcd: LocalEtcd? { settings.etcd(interrupt: interrupt) }

    /// Creates a join token that is valid for an hour.
    func grant(
        _ record: HostRecord, to joiner: HostIdentity, role: DatastoreRole
    ) throws(HostFailure) -> [UInt8]? {
        let output = try run([
            "token", "create", "--data-dir", data, "--expiry", "1h", "--role",
            role == .server ? "controller" : "worker",
        ]).require("token create")
        let token = output.split(whereSeparator: \.isNewline).last.map { Array($0.utf8) }
        guard let token, token.count <= DatastoreGrant.secretLimit else {
            throw HostFailure("token create: the token is empty or too long")
        }
        return token
    }

    func prepareJoin(_ record: HostRecord, secret: [UInt8]) throws(HostFailure) {
        try makeDirectory(directory)
        try writeFile(tokenFile, secret)
        try configure(record, servers: [])
    }

    func remove(_ node: DatastoreNode, _ record: HostRecord) throws(HostFailure) {
        if node.isServer, let address = node.ipv4 {
            let left = run(["etcd", "leave", "--data-dir", data, "--peer-address", "\(address)"])
            guard left.succeeded || left.errors.contains("not found") else {
                throw HostFailure("etcd leave: \(left.problem)")
            }
        }
        try control.delete(.nodes, node.name)
    }

    func stopWorkloads(_ record: HostRecord?) -> [String] {
        let containerd = settings.runDirectory + "/containerd"
        guard record != nil, fileExists(containerd) else { return [] }
        return Workloads(
            containerdSocket: containerd + ".sock", mountRoots: [containerd, data + "/kubelet"],
            devices: ["kube-bridge"], cniNetwork: "mynet", interface: "", podNetworks: []
        ).stop()
    }

    /// Renames the entries of the data directory, because the directory itself is a mount point on Kairos.
    func setDataAside(_ record: HostRecord?, generation: UInt32) throws(HostFailure) {
        let mark = ".fenced-g"
        // kube-router would add the next Node's podCIDR to the previous one instead of replacing it
        // (kube-router v2.10.0, `InsertPodCIDRIntoIPAM`).
        try moveAside(settings.networkConfiguration, suffix: "\(mark)\(generation)")
        // These identify no cluster, and an offline machine cannot fetch its images again.
        let kept: Set = ["bin", "containerd", "images", "manifests"]
        // Move the files that `holdsData` checks last, so that the step is repeated after a crash.
        let last = ["kubelet.conf", "etcd"]
        let others = directoryEntries(data).filter {
            !kept.contains($0) && !last.contains($0) && !$0.contains(mark)
        }
        for name in others + last {
            try moveAside("\(data)/\(name)", suffix: "\(mark)\(generation)")
        }
    }

    private func run(_ words: [String]) -> CommandOutput {
        runProgram(settings.program, words, limit: K0sDriver.limit, interrupt: interrupt)
    }
}
