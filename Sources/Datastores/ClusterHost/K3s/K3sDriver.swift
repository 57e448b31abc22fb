import ClusterModel
import Cryptography
import LinuxIO
import MeshBase
import NetAddress

extension Datastore {
    package static let k3s: Datastore = {
        var kind = DatastoreKind("k3s")
        kind.options = ["k3s-binary", "k3s-data-dir", "k3s-config-dir", "init"]
        kind.isKubernetes = true
        kind.isRestorable = true
        kind.rotatesSecret = true
        kind.inheritsNodes = true
        // Kubernetes copies a Node's name to the label `kubernetes.io/hostname` (at most 63
        // characters).
        kind.nameLimit = 63
        kind.serverPorts = [2379, 2380, 6443, 10250]
        kind.agentPorts = [10250]
        // The embedded registry finds its peers on port 5001, and serves images on 6443.
        kind.privatePorts = kind.serverPorts + [5001]
        kind.optionalPorts = [5001, 6443]
        kind.serviceRange = IPPrefix("10.43.0.0/16")
        var datastore = Datastore(kind: kind) { [kind] setup throws(DatastorePreflightError) in
            try DatastorePreflightError.check(setup.config.k3sBinary ?? "k3s", for: kind)
        } runner: { setup in
            .k3s(setup.k3s)
        }
        datastore.k3s = { $0.k3s }
        datastore.etcd = { setup, _ in setup.k3s.etcd(interrupt: -1) }
        datastore.servesLAN = { $0.k3s.operatorItems(of: "tls-san") != nil }
        datastore.restore = { K3sRestore(k3s: $0.k3s, directory: $1) }
        datastore.adminKubeconfig = { $0.k3s.adminKubeconfig }
        return datastore
    }()
}

extension DatastoreRunner {
    package static func k3s(_ settings: K3sSettings) -> DatastoreRunner {
        DatastoreRunner { K3sDriver(k3s: settings, directory: $0.directory, interrupt: $1) }
    }
}

/// Runs K3s as a server or an agent.
///
/// The driver writes a K3s configuration drop-in and, in the executor's directory, the token files
/// that it refers to. K3s' own data may be renamed but is never deleted.
final class K3sDriver: TokenDriver {
    let k3s: K3sSettings
    let directory: String
    let interrupt: Int32
    let joinLock: any ServerJoinLock
    private let serverToken: K3sServerToken
    private var heartbeats = KubeletHeartbeats()
    var hasRemovedStaleEndpoints: Bool = false
    var hasCheckedFlags: Bool = false

    let name = "k3s"
    let kind = "k3s/1"
    let logName = "k3s.log"
    let caDependsOnClock = true

    init(k3s: K3sSettings, directory: String, interrupt: Int32) {
        self.k3s = k3s
        self.directory = directory
        self.interrupt = interrupt
        serverToken = K3sServerToken(k3s: k3s, directory: directory)
        joinLock = KubernetesJoinLock(k3s.api(.server, interrupt: interrupt))
    }

    private var secretFile: String { serverToken.file }
    private var agentSecretFile: String { directory + "/agent-token" }
    var sharedSettings: K3sSharedSettings {
        K3sSharedSettings(k3s: k3s, directory: directory)
    }
    private var agentSettings: K3sAgentSettings { K3sAgentSettings(k3s: k3s) }
    var roleSettings: K3sRoleSettings { K3sRoleSettings(directory: k3s.configDirectory) }

    func unit(_ role: DatastoreRole) -> String { role == .server ? "k3s" : "k3s-agent" }

    func service(child: SupervisedService) -> any InitSystem {
        k3s.service(child: child, directory: directory)
    }

    // MARK: - Data

    func holdsData() throws(HostFailure) -> Bool {
        fileExists(k3s.writeAheadLog) || fileExists(k3s.sqlite)
    }

    var isForeign: Bool { k3s.isForeign }

    /// K3s writes a tombstone file when its etcd member is removed, and keeps running without a
    /// member (K3s v1.34, pkg/executor/embed/etcd/etcd.go).
    func removal(_ record: HostRecord) -> String? {
        record.role == .server && fileExists(k3s.tombstone)
            ? "this member was removed from the cluster" : nil
    }

    func forgetRemoval() { removeFile(k3s.tombstone) }

    func memberLossReason(_ record: HostRecord) throws(HostFailure) -> String? {
        // Data that the operator has moved is not lost.
        if !fileExists(k3s.writeAheadLog) { try k3s.checkService(unit(record.role)) }
        return fileExists(k3s.writeAheadLog)
            ? nil : "the datastore's data is missing on this machine"
    }

    /// Detects removal by the agent's token, which is deleted when the machine is removed from the
    /// cluster.
    func agentLossReason(_ record: HostRecord) -> String? {
        guard let text = try? readWord(agentSecretFile), let token = K3sBootstrapToken(text),
            fileExists(k3s.agentCAFile),
            let server = record.endpoints.first(where: { answers($0, port: K3sPlan.apiPort) })
        else { return nil }
        let isRefused = control(.agent).isRefused(
            token, by: server, authority: k3s.agentCAFile)
        return isRefused ? "this machine was removed from the cluster" : nil
    }

    /// K3s learns of new servers only from a server that it already knows.
    func hasMissedServerChange(to servers: [IPAddress]) -> Bool {
        guard let text = try? readText(k3s.agentServersFile) else { return false }
        let entries = Set(text.split { $0 == "\"" || $0 == "/" })
        let known = servers.filter { entries.contains("\($0):\(K3sPlan.apiPort)") }
        func responds(_ server: IPAddress) -> Bool { answers(server, port: K3sPlan.apiPort) }
        return servers.contains { !known.contains($0) && responds($0) }
            && !known.contains(where: responds)
    }

    /// K3s imports its image archives before it registers its Node, and starts over if it is stopped.
    func mayContinueFirstStart(after elapsed: Duration) -> Bool { elapsed < .seconds(30 * 60) }

    func hasJoined(_ record: HostRecord) -> Bool {
        record.role == .server || fileExists(k3s.agentKubeconfig)
    }

    /// Each grant deletes the agent's previous token, even a late grant from a slow server that the
    /// agent no longer waits for.
    func mayHoldStaleGrant(_ record: HostRecord) -> Bool { !hasJoined(record) }

    func authority(_ record: HostRecord?) throws(HostFailure) -> [UInt8] {
        let isAgent = record == nil && !fileExists(k3s.authority)
        return try readFile(isAgent ? k3s.agentCAFile : k3s.authority)
    }

    /// A founder uses the hash from K3s' token, because K3s versions hash a custom CA chain
    /// differently.
    func hash(of authority: [UInt8], _ record: HostRecord?) -> Bytes32 {
        if record?.phase == .bootstrapping, let token = try? token(in: k3s.serverToken) {
            return token.caHash
        }
        return K3sServerCA(authority).hash(record)
    }

    func rotatedCAHash(_ record: HostRecord) -> Bytes32? {
        guard let authority = try? readFile(k3s.authority) else { return record.renewed }
        let hash = K3sServerCA(authority).tokenHash
        return hash == record.cluster.caHash ? nil : hash
    }

    func stopWorkloads(_ record: HostRecord?) -> [String] {
        guard record != nil || fileExists(k3s.dropIn) else { return [] }
        removeServiceRoutes()
        return stopK3sWorkloads(k3s)
    }

    /// Renames the cluster's data. The operator's files and local volumes stay.
    func setDataAside(_ record: HostRecord?, generation: UInt32) throws(HostFailure) {
        // K3s writes this file on a server, and its certificate cannot be revoked. On an agent, the
        // file is the operator's copy.
        if fileExists(k3s.serverToken) { removeFile(k3s.adminKubeconfig) }
        try K3sDataDirectory(path: k3s.dataDirectory)
            .moveClusterDataAside(suffix: ".fenced-g\(generation)")
        agentSettings.removeLateDropIn()
        removeFile(k3s.dropIn)
    }

    var serverCredentials: ServerCredentials.Layout? {
        ServerCredentials.Layout(
            authority: try? readFile(k3s.agentCAFile), parent: k3s.dataDirectory,
            authorityFile: "tls/server-ca.crt",
            // The directory with the certificate goes last, so that an interrupted deletion continues.
            secrets: ["token", "agent-token", "cred", "tls"])
    }

    // MARK: - Configuration

    /// Creates the tokens and settings, or keeps those of an earlier attempt.
    func prepareBootstrap(_ record: HostRecord, _ identity: HostIdentity) throws(HostFailure) {
        try roleSettings.choose(record.role)
        let files = [secretFile, agentSecretFile, sharedSettings.file]
        if files.allSatisfy({ fileExists($0) }) { return }
        try store(
            secret: SystemRandom.bytes(32).hex, agentSecret: nil,
            settings: try sharedSettings.configured(routesPods: true))
    }

    func prepareJoin(_ record: HostRecord, secret: [UInt8]) throws(HostFailure) {
        let secrets: K3sSecrets
        do throws(DecodingFailure) {
            secrets = try K3sSecrets(decoding: secret, role: record.role)
        } catch {
            throw HostFailure("the join grant is malformed")
        }
        if let certified = record.settings, let server = secrets.server,
            K3sPlan.hash(ofSettings: server.settings) != certified
        {
            throw HostFailure(
                "the settings in the join grant differ from the cluster's certified settings; "
                    + "check \(sharedSettings.file) on the server that issued it")
        }
        // K3s checks the server's CA against the hash before it sends a secret.
        let hash = tokenHash(record, servers: record.endpoints)
        try store(
            secret: secrets.server.map {
                K3sToken(caHash: hash, user: "server", secret: $0.secret).text
            },
            agentSecret: record.role == .agent
                ? K3sToken.agents(caHash: hash, secret: secrets.agent)
                : secrets.agent,
            settings: secrets.server.flatMap { K3sPlan.settings(granted: $0.settings) } ?? [])
        if record.role == .server {
            try learnClusterConfig(record, servers: record.endpoints, secret: secrets.agent)
        }
    }

    /// Returns the current CA hash for this cluster's tokens, which changes when the CA is rotated.
    /// A CA that does not chain to the certified CA is not trusted, and K3s then rejects it.
    private func tokenHash(_ record: HostRecord, servers: [IPAddress]) -> Bytes32 {
        fetchServerCA(servers).map { K3sServerCA($0.1).tokenHash(record) }
            ?? record.cluster.caHash
    }

    /// Returns the first server that responds, and its CA certificates, unverified.
    func fetchServerCA(_ servers: [IPAddress]) -> (IPAddress, [UInt8])? {
        for server in servers where answers(server, port: K3sPlan.apiPort) {
            if let shown = K3sSupervisor(address: server, interrupt: interrupt).authority() {
                return (server, shown)
            }
        }
        return nil
    }

    /// Only agents need this. A server that has its data presents no token.
    func followCARotation(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {
        guard record.role == .agent else { return }
        let text = try readText(agentSecretFile)
        let renewed = K3sToken.replacingHash(
            in: text, by: tokenHash(record, servers: servers))
        if renewed != text { try writeFile(agentSecretFile, Array(renewed.utf8)) }
        let token = String(renewed.prefix { !$0.isWhitespace })
        if let secret = K3sBootstrapToken(token)?.text ?? K3sToken(token)?.secret {
            try learnClusterConfig(record, servers: servers, secret: secret)
        }
    }

    func followSecretRotation(received: [UInt8]?, isStarting: Bool) throws(HostFailure) -> Bool {
        if let received { serverToken.receive(String(decoding: received, as: UTF8.self)) }
        return try serverToken.adoptNewest(isStarting: isStarting)
    }

    var rotatedSecret: [UInt8]? { serverToken.rotated.map { Array($0.utf8) } }

    func rejectsRotatedSecret(_ record: HostRecord) -> Bool {
        guard let secret = serverToken.rotated, let authority = try? readFile(k3s.authority) else {
            return false
        }
        return !K3sSupervisor(address: record.address, interrupt: interrupt).accepts(
            serverSecret: secret, authority: authority)
    }

    /// Writes the drop-in if it has changed.
    ///
    /// A founder's drop-in sets `cluster-init` until READY is certified; every other drop-in
    /// specifies a reachable server. This keeps an empty data directory from bootstrapping a new
    /// cluster: a bare `k3s server` would do so, but one that must join a server, even itself,
    /// fails instead. With its data, K3s does not contact that server (`shouldBootstrapLoad`).
    func configure(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {
        try roleSettings.choose(record.role)
        // An invalid file may hide the `data-dir` of a K3s that the node must not take over.
        if !k3s.isManaged { _ = try k3s.operatorFiles() }
        let isServer = record.role == .server
        var dropIn = K3sPlan.DropIn(
            role: record.role, identity: record.identity, interface: k3s.interface,
            tokenFile: isServer ? secretFile : agentSecretFile)
        dropIn.nodeName = takeover?.keptNodeName ?? record.inheritedName
        dropIn.isBootstrapping = record.phase == .bootstrapping
        if !dropIn.isBootstrapping {
            let others = servers.filter { $0 != record.address }
            let server = others.first { answers($0, port: K3sPlan.apiPort) } ?? others.first
            dropIn.server = K3sPlan.serverURL(server ?? record.address)
        }
        dropIn.names = k3s.apiNames(record.address).filter { $0 != record.dnsName }
        if k3s.dataDirectory != K3sSettings.defaultDataDirectory {
            dropIn.dataDirectory = k3s.dataDirectory
        }
        if k3s.configDirectory != K3sSettings.defaultConfigDirectory {
            dropIn.kubeconfig = k3s.adminKubeconfig
        }
        let cluster = clusterConfig
        dropIn.isDualStack = cluster.usesIPv6
        if isServer {
            agentSettings.removeLateDropIn()
            serverToken.backdatePasswordFile()
            // An adopted server may have joined its cluster with this key.
            if dropIn.isBootstrapping, takeover?.keptNodeName != nil {
                dropIn.cancelledKeys = ["server"]
            }
            dropIn.agentTokenFile = agentSecretFile
            dropIn.settings = try sharedSettings.lines()
            if let isOn = cluster.supervisorMetrics {
                dropIn.settings.append("supervisor-metrics: \(isOn)")
            }
        } else {
            dropIn.cancelledKeys = try agentSettings.cancelServerKeys()
        }
        let bytes = Array(dropIn.text.utf8)
        if let known = try? readFile(k3s.dropIn), known == bytes { return }
        try makeDirectories(k3s.dropInDirectory)
        try writeFile(k3s.dropIn, bytes)
    }

    /// Configures a founder like any other server.
    func settle(_ record: HostRecord) throws(HostFailure) {
        try configure(record, servers: record.endpoints)
    }

    /// - Parameter agentSecret: `nil` for a new one.
    func store(secret: String?, agentSecret: String?, settings: [String])
        throws(HostFailure)
    {
        if let secret { try writeFile(secretFile, Array((secret + "\n").utf8)) }
        try writeFile(
            agentSecretFile, Array(((agentSecret ?? SystemRandom.bytes(32).hex) + "\n").utf8))
        try sharedSettings.store(settings)
    }

    func settingsHash() throws(HostFailure) -> Bytes32? { try sharedSettings.hash() }

    func checkSettings(_ record: HostRecord) throws(HostFailure) {
        try k3s.checkService(unit(record.role))
        if record.role == .agent {
            try agentSettings.check()
        } else {
            try sharedSettings.check(record)
        }
    }

    // MARK: - Process

    func command(_ record: HostRecord) throws(HostFailure) -> [String] {
        var words = [k3s.program, record.role == .server ? "server" : "agent"]
        if k3s.configDirectory != K3sSettings.defaultConfigDirectory {
            words += ["--config", k3s.mainConfiguration]
        }
        return words
    }

    func checkReadiness(_ record: HostRecord) throws(HostFailure) {
        guard record.role == .server else { return }
        try control(.server).checkReadiness()
        guard record.phase == .bootstrapping else { return }
        // K3s before mid-2022 writes no agent token file (K3s pull request 5906).
        let written = [k3s.serverToken] + [k3s.agentToken].filter { fileExists($0) }
        for path in written { _ = try token(in: path) }
    }

    /// Reads a token that K3s wrote.
    private func token(in path: String) throws(HostFailure) -> K3sToken {
        let line = String(try readText(path).prefix { !$0.isNewline })
        guard let token = K3sToken(line) else {
            throw HostFailure("\(path) does not contain a full token")
        }
        return token
    }

    /// Does nothing, because listing the Nodes is a sufficient health check.
    func checkHealth(_ record: HostRecord) throws(HostFailure) {}

    func nodes(_ record: HostRecord) throws(HostFailure) -> [DatastoreNode] {
        let own = record.role == .agent ? record.nodeName(in: directory) : nil
        let nodes = DatastoreNode.applyingNameLabels(try control(record.role).nodes(own: own))
        // The Nodes' labels and conditions are the next best source.
        guard record.role == .server, let members = try? etcd?.members(at: record.address) else {
            return nodes
        }
        return try control(.server).namingHeirs(combine(nodes, with: members))
    }

    func combine(_ nodes: [DatastoreNode], with members: [DatastoreMember]) -> [DatastoreNode] {
        MembershipPlan.combine(nodes, withK3s: members)
    }

    var etcd: LocalEtcd? { k3s.etcd(interrupt: interrupt) }

    func kubernetes(_ role: DatastoreRole) -> KubernetesClient? { control(role) }

    func isOwn(_ node: DatastoreNode, _ record: HostRecord) -> Bool {
        node.name == record.name || node.objectName == record.inheritedName
    }

    // MARK: - Other machines

    func grant(
        _ record: HostRecord, to joiner: HostIdentity, role: DatastoreRole
    ) throws(HostFailure) -> [UInt8]? {
        let shared = try secret(in: agentSecretFile)
        guard role == .server else {
            // Older K3s versions support only the shared agent token.
            let own = try control(.server).makeAgentToken(
                for: joiner.name, k3s)
            return K3sSecrets(agent: own?.text ?? shared, server: nil).encoded
        }
        let server = K3sSecrets.Server(
            secret: try secret(in: secretFile), settings: try sharedSettings.text())
        return K3sSecrets(agent: shared, server: server).encoded
    }

    private func secret(in path: String) throws(HostFailure) -> String {
        let secret = try K3sServerToken.readSecret(in: path)
        guard secret.utf8.count <= K3sSecrets.secretLimit else {
            throw HostFailure("\(path) contains no token; copy the file from another server")
        }
        return secret
    }

    func remove(_ node: DatastoreNode, _ record: HostRecord) throws(HostFailure) {
        // K3s removes a member only when it sees the deletion of the member's Node.
        if !node.isRegistered { try etcd?.removeMember(of: node, own: record.address) }
        try control(.server).removeK3sNode(node)
    }

    func isSilent(_ node: DatastoreNode, at now: BootInstant) -> Bool {
        heartbeats.isSilent(
            node.name, renewal: control(.server).leaseRenewal(of: node.objectName), at: now)
    }

    func control(_ role: DatastoreRole) -> KubernetesClient {
        k3s.api(role, interrupt: interrupt)
    }
}
