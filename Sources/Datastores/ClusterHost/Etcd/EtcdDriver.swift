import ClusterModel
import Cryptography
import LinuxIO
import MeshBase
import NetAddress

/// Runs a plain etcd. The node is its CA, and an agent is only a client with a certificate.
final class EtcdDriver: DatastoreDriver {
    let name: String = "etcd"
    let logName: String = "etcd.log"
    let restartLimit: Duration = .seconds(15)
    let etcd: LocalEtcd?
    let settings: ClusterExecutor.Settings
    let paths: HostPaths
    let control: EtcdClient
    /// By member ID, since when a member with a joiner's hostname has not accepted connections.
    var unreachableSince: [UInt64: BootInstant] = [:]
    /// Whether this machine is an agent that the last probe did not list.
    var isAgentMissing: Bool = false

    init(settings: ClusterExecutor.Settings, interrupt: Int32) {
        self.settings = settings
        paths = HostPaths(directory: settings.directory)
        etcd = LocalEtcd(
            clientFiles: paths.tlsFiles, peerFiles: paths.tlsFiles, dataDirectory: paths.data,
            interrupt: interrupt)
        control = EtcdClient(paths.tlsFiles, interrupt: interrupt)
    }

    // MARK: - Data

    /// Data in the node's own directory is never foreign, so a missing record is an error.
    func holdsData() throws(HostFailure) -> Bool {
        guard fileExists(paths.writeAheadLog) else { return false }
        guard fileExists(paths.record) else {
            throw HostFailure("\(paths.data) contains data, but its cluster record is missing")
        }
        return true
    }

    /// All data is in the executor's directory, which the host moves.
    func setDataAside(_ record: HostRecord?, generation: UInt32) {}

    func authority(_ record: HostRecord?) throws(HostFailure) -> [UInt8] {
        try certificateDER(try readText(paths.caCertificate))
    }

    // MARK: - Bootstrap and join

    func createCA(_ record: HostRecord) throws(HostFailure) -> Bytes32? {
        let authority = try CertificateAuthority(
            name: "\(settings.clusterToken) cluster g\(record.cluster.generation)")
        try install(authority, record)
        return sha256(authority.der)
    }

    func load(_ seed: BackupSeed, _ record: HostRecord) throws(HostFailure) {
        if seed.has("ca.key") {
            try install(
                try CertificateAuthority(
                    certificate: try certificateDER(try readText(seed.file("ca.crt"))),
                    key: try readFile(seed.file("ca.key"))), record)
        }
        try EtcdRestore(directory: paths.directory).createData(from: seed.snapshot, record)
    }

    private func install(_ authority: CertificateAuthority, _ record: HostRecord)
        throws(HostFailure)
    {
        let certificate = try authority.issue(for: record.identity, ownKey: try hostKey())
        try store(authority)
        try writeFile(paths.certificate, Array(certificatePEM(certificate).utf8))
        try writeConfiguration(record)
    }

    /// ``createCA(_:)`` has written everything.
    func prepareBootstrap(_ record: HostRecord, _ identity: HostIdentity) {}

    func makeRequest(_ identity: HostIdentity) throws(HostFailure) -> [UInt8] {
        try hostKey().request(for: identity)
    }

    func accept(_ delivery: GrantDelivery, role: DatastoreRole, key: StaticPrivateKey)
        throws(HostFailure) -> HostRecord
    {
        let grant = try JoinGrant.open(delivery, role: role, with: key)
        guard !grant.endpoints.isEmpty else { throw HostFailure("the join grant lists no member") }
        try hostKey().check(
            certificate: grant.certificate, authority: grant.authority,
            identity: delivery.identity)
        let record = HostRecord(
            phase: role == .server ? .joining : .agent, cluster: delivery.cluster,
            identity: delivery.identity, memberID: grant.server?.memberID ?? 0,
            endpoints: grant.endpoints)
        if let server = grant.server {
            let authority = try CertificateAuthority(
                certificate: grant.authority, key: server.caKey)
            if let aside = try moveAside(paths.data, suffix: ".old") {
                settings.log("moved the data of an unfinished join to \(aside)")
            }
            try store(authority)
            try writeConfiguration(record, peers: server.initialCluster)
        } else {
            try writeFile(paths.caCertificate, Array(certificatePEM(grant.authority).utf8))
        }
        try writeFile(paths.certificate, Array(certificatePEM(grant.certificate).utf8))
        return record
    }

    func settle(_ record: HostRecord) throws(HostFailure) {
        let isFounder = record.memberID == 0
        guard !isFounder else { return try writeConfiguration(record) }
        // This machine may have been an agent, possibly under another name.
        try? control.removeAgent(record.node, at: [record.address])
    }

    /// Returns this machine's datastore key, which is generated on first use.
    private func hostKey() throws(HostFailure) -> HostKey {
        try makeDirectory(paths.directory)
        if fileExists(paths.key) { return try HostKey(pem: try readText(paths.key)) }
        let key = try HostKey()
        try writeFile(paths.key, Array(try key.pem.utf8))
        return key
    }

    private func store(_ authority: CertificateAuthority) throws(HostFailure) {
        var key = try authority.rawKey
        defer { zeroize(&key) }
        try writeFile(paths.caCertificate, Array(certificatePEM(authority.der).utf8))
        try writeFile(paths.caKey, key)
    }

    /// - Parameter peers: `nil` for the founder, which starts alone.
    private func writeConfiguration(_ record: HostRecord, peers: InitialCluster? = nil)
        throws(HostFailure)
    {
        let configuration = EtcdPlan.Configuration(
            name: record.name, address: record.address, dataDirectory: paths.data,
            authorityFile: paths.caCertificate, certificateFile: paths.certificate,
            keyFile: paths.key,
            initialCluster: peers ?? InitialCluster(name: record.name, address: record.address),
            isNewCluster: record.phase == .bootstrapping,
            clusterToken: "\(settings.clusterToken)-g\(record.cluster.generation)")
        try writeFile(paths.configuration, Array(configuration.text.utf8))
    }

    // MARK: - Process

    func hasProcess(_ role: DatastoreRole) -> Bool { role == .server }

    /// The state directory may have been moved, or restored to another path.
    func configure(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {
        guard let text = try? readText(paths.configuration) else { return }
        let moved = EtcdPlan.configuration(text, movedTo: paths.directory)
        try updateFile(paths.configuration, Array(moved.utf8))
    }

    func hostSteps(_ record: HostRecord) -> [HostStep] {
        let step = HostStep(.etcdMount) { [data = paths.data] () throws(HostFailure) in
            if Mount.exists(at: data) { throw HostFailure("\(data) is a mount point") }
        }
        let binary = HostStep(.etcdBinary) { [name = settings.etcdProgram] () throws(HostFailure) in
            guard record.role == .server, locateProgram(name) == nil else { return }
            throw HostFailure("\(name) is not installed")
        }
        return [step, binary]
    }

    func command(_ record: HostRecord) -> [String] {
        [settings.etcdProgram, "--config-file", paths.configuration]
    }

    /// etcd waits 7 s for idle clients to disconnect, and loses nothing if it is killed meanwhile.
    func service(child: SupervisedService) -> any InitSystem {
        child.shortGrace = 2_000
        return child
    }

    func completeStart(_ record: HostRecord, until deadline: BootInstant) throws(HostFailure) {
        guard record.role == .agent else { return }
        try control.registerAgent(record.node, name: record.name, at: record.endpoints)
    }

    /// Asks the voters to promote a joining server, which they do once it has caught up. A learner
    /// does not serve that request itself.
    func checkReadiness(_ record: HostRecord) throws(HostFailure) {
        guard record.phase == .joining else { return }
        switch try control.promote(record.memberID, at: record.otherEndpoints) {
        case nil: return
        case .memberNotFound?:
            throw HostFailure("the cluster does not list this member", isPermanent: true)
        case let rejection?: throw HostFailure(rejection.rawValue)
        }
    }

    /// A learner that is stopped copies the data from the beginning, so a slow one could never
    /// finish. One that receives nothing must make room for other servers.
    func mayContinueFirstStart(after elapsed: Duration) -> Bool {
        let files = [paths.writeAheadLog, paths.data + "/member/snap"].flatMap { directory in
            directoryEntries(directory).map { "\(directory)/\($0)" }
        }
        let idleSeconds = Int(SystemClock.wall().seconds) - (files.map(modificationTime).max() ?? 0)
        return elapsed < EtcdPlan.catchUpLimit && .seconds(idleSeconds) < EtcdPlan.stallLimit
    }

    /// Returns `false` if the other members do not respond.
    func wasRemoved(_ record: HostRecord) -> Bool {
        guard let members = try? control.members(at: record.otherEndpoints) else { return false }
        return !members.contains { member in
            member.ipv4 == record.address && [record.name, ""].contains(member.name)
                && (record.memberID == 0 || record.memberID == member.id)
        }
    }
}

extension HostRecord {
    fileprivate var otherEndpoints: [IPAddress] { endpoints.filter { $0 != address } }
}

extension HostPaths {
    /// A plain etcd uses one certificate for clients and peers.
    var tlsFiles: TLSFiles {
        TLSFiles(authority: caCertificate, certificate: certificate, key: key)
    }
}
