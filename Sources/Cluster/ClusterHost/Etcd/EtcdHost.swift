import CProcess
import ClusterPlan
import Cryptography
import Glibc
import MeshBase
import NetAddress

/// Runs etcd on this machine.
final class EtcdHost: DatastoreHost {
    let settings: ClusterExecutor.Settings
    let mailbox: CommandMailbox
    let report: @Sendable (HostReport) -> Void
    let paths: HostPaths
    let service: any InitSystem
    let etcd: LocalEtcd?
    let control: EtcdClient
    var lastPostponement: String = ""
    /// The agents at the last successful probe.
    var lastAgents: [ClusterAgent] = []
    var isExpectedToRun = false
    let serviceName = "etcd"
    let unitName = "etcd"
    /// By member ID, since when a member with a joiner's hostname has not accepted connections.
    var unreachableSince: [UInt64: BootInstant] = [:]
    /// Whether this machine is an agent that the last probe did not list.
    var isAgentMissing = false

    init(
        settings: ClusterExecutor.Settings, mailbox: CommandMailbox,
        report: @escaping @Sendable (HostReport) -> Void
    ) {
        self.settings = settings
        self.mailbox = mailbox
        self.report = report
        paths = HostPaths(directory: settings.directory)
        etcd = LocalEtcd(
            clientFiles: paths.tlsFiles, peerFiles: paths.tlsFiles, interrupt: mailbox.interrupt)
        control = EtcdClient(paths.tlsFiles, interrupt: mailbox.interrupt)
        service = SupervisedService(
            supervisor: settings.supervisor, processFile: paths.process,
            onExit: { mailbox.post(.processEnded($0)) })
    }

    func isBound(_ record: HostRecord) -> Bool { record.phase != .server }

    func makeRequest(_ identity: HostIdentity) throws(HostFailure) -> [UInt8] {
        try hostKey().request(for: identity)
    }

    func inspect() throws(HostFailure) -> LocalDatastore {
        guard fileExists(paths.record) else {
            guard !fileExists(paths.writeAheadLog) else {
                throw HostFailure("\(paths.data) contains data, but its cluster record is missing")
            }
            return .none
        }
        let record = try loadRecord()
        switch record.phase {
        case .founding: return .founding(record.cluster)
        case .server: return .server(record.cluster)
        case .agent: return .agent(record.cluster)
        case .joining: return fileExists(paths.writeAheadLog) ? .server(record.cluster) : .none
        }
    }

    /// Returns this machine's datastore key, which is generated on first use.
    func hostKey() throws(HostFailure) -> HostKey {
        try makeDirectory(paths.directory)
        if fileExists(paths.key) { return try HostKey(pem: try readText(paths.key)) }
        let key = try HostKey()
        try writeFile(paths.key, Array(try key.pem.utf8))
        return key
    }

    /// Starts etcd from its configuration file, bound to the daemon.
    func startService(deadline: BootInstant? = nil) throws(HostFailure) {
        guard let program = locateProgram(settings.etcdProgram) else {
            throw HostFailure("\(settings.etcdProgram) is not installed")
        }
        // The state directory may have been moved, or restored to another path.
        if let text = try? readText(paths.configuration) {
            let moved = EtcdPlan.configuration(text, movedTo: paths.directory)
            try updateFile(paths.configuration, Array(moved.utf8))
        }
        try service.start(
            ServiceSpec(
                unit: "etcd", command: [program, "--config-file", paths.configuration],
                logFile: paths.log, deadline: deadline))
    }

    /// - Parameter peers: `nil` for the founder, which starts alone.
    func writeConfiguration(_ record: HostRecord, peers: InitialCluster? = nil) throws(HostFailure)
    {
        let configuration = EtcdPlan.Configuration(
            name: record.name, address: record.address, dataDirectory: paths.data,
            authorityFile: paths.caCertificate, certificateFile: paths.certificate,
            keyFile: paths.key,
            initialCluster: peers ?? InitialCluster(name: record.name, address: record.address),
            isNewCluster: record.phase == .founding,
            clusterToken: "\(settings.clusterToken)-g\(record.cluster.generation)")
        try writeFile(paths.configuration, Array(configuration.text.utf8))
    }

    /// Waits until etcd serves a quorum read.
    func waitForHealth(at address: IPAddress, until deadline: BootInstant) throws(HostFailure) {
        try waitForStart(until: deadline, everyMilliseconds: 300) { problem in
            "etcd is not healthy: \(problem)"
        } check: { () throws(HostFailure) in
            _ = try control.agents(at: [address])
        }
    }
}

extension HostPaths {
    /// A plain etcd uses one certificate for clients and peers.
    var tlsFiles: TLSFiles {
        TLSFiles(authority: caCertificate, certificate: certificate, key: key)
    }
}
