import CProcess
import ClusterPlan
import Cryptography
import Glibc
import MeshBase
import NetAddress

/// Runs a datastore through a ``DatastoreDriver``, as a service of the machine's init system or as
/// a supervised child.
final class DriverHost: DatastoreHost {
    let settings: ClusterExecutor.Settings
    let mailbox: CommandMailbox
    let report: @Sendable (HostReport) -> Void
    let paths: HostPaths
    let service: any InitSystem
    let driver: any DatastoreDriver
    var isExpectedToRun = false
    /// When this node last started the service.
    private(set) var startedAt: BootInstant?
    /// Set from the receipt of a grant until the first start succeeds.
    var isAfterHookDue = false
    /// Keeps a repeated failure out of the log.
    var hasZoneLabelFailed: Bool = false
    var hasCoreDNSFailed: Bool = false
    var lastPostponement: String = ""
    /// The Nodes at the last successful probe.
    var lastNodes: [DatastoreNode] = []
    var etcd: LocalEtcd? { driver.etcd }
    var serviceName: String { driver.name }
    var unitName: String { driver.unit((try? loadRecord())?.role ?? .server) }
    private var permit: StartPermit { StartPermit(directory: paths.directory) }

    init(
        settings: ClusterExecutor.Settings, driver: any DatastoreDriver, mailbox: CommandMailbox,
        report: @escaping @Sendable (HostReport) -> Void
    ) {
        self.settings = settings
        self.mailbox = mailbox
        self.report = report
        self.driver = driver
        paths = HostPaths(directory: settings.directory, logName: driver.logName)
        service = driver.service(
            child: SupervisedService(
                supervisor: settings.supervisor, processFile: paths.process,
                onExit: { mailbox.post(.processEnded($0)) }))
    }

    func isBound(_ record: HostRecord) -> Bool {
        record.phase == .founding || record.phase == .joining
    }

    var isForeign: Bool { !fileExists(paths.record) && driver.isForeign }

    func recentOutput() -> String {
        (try? loadRecord()).flatMap(driver.etcdOutput) ?? readLogLines(paths.log)
    }

    func inspect() throws(HostFailure) -> LocalDatastore {
        let units = [driver.unit(.server), driver.unit(.agent)]
        if isForeign {
            try service.uninstallStartGates(of: units)
            return .foreign(caHash: (try? computeCAHash(nil)) ?? .zero)
        }
        try service.installStartGates(of: units)
        let holdsData = try driver.holdsData()
        guard fileExists(paths.record) else {
            return holdsData ? .foreign(caHash: (try? computeCAHash(nil)) ?? .zero) : .none
        }
        let record = try loadRecord()
        switch record.phase {
        case .founding: return .founding(record.cluster)
        case .server:
            if holdsData, let hash = try? computeCAHash(record), hash != record.cluster.caHash {
                return .foreign(caHash: hash)
            }
            return .server(record.cluster)
        case .agent: return .agent(record.cluster)
        case .joining: return holdsData ? .server(record.cluster) : .none
        }
    }

    func computeCAHash(_ record: HostRecord?) throws(HostFailure) -> Bytes32 {
        let authority = try driver.authority(record)
        guard !authority.isEmpty else { throw HostFailure("\(driver.name) has no CA certificate") }
        return driver.hash(of: authority, record)
    }

    func setDataAside(generation: UInt32) throws(HostFailure) {
        guard !isForeign else { return }
        let record = try? loadRecord()
        for problem in driver.stopWorkloads(record) {
            log("cleaning up after pods: \(problem)")
        }
        try driver.setDataAside(record, generation: generation)
    }

    func makeRequest(_ identity: HostIdentity) throws(HostFailure) -> [UInt8] {
        try driver.prepareRequest()
        return Array(driver.kind.utf8)
    }

    // MARK: - Bootstrap

    func found(_ identity: HostIdentity, generation: UInt32, deadline: BootInstant)
        throws(HostFailure)
    {
        if driver.caDependsOnClock,
            let problem = clockProblem(now: cprocess_wall_time(), built: buildTime)
        {
            throw HostFailure(problem)
        }
        var record = try foundingRecord(identity, generation: generation)
        guard bootTime < deadline else { throw HostFailure("the deadline has passed") }
        if !service.isRunning {
            try hooks.before(.server, isFounder: true)
            try driver.prepareFounding(record, identity)
            // Keep the hash from an earlier attempt, which may already have been proposed.
            if record.settings == nil {
                record.settings = try driver.settingsHash()
                try store(record)
            }
            try driver.configure(record, servers: [])
            try start(record, deadline: deadline, isBound: true, until: deadline)
        }
        try driver.completeStart(record, until: deadline)
        try waitUntilReady(record, until: deadline)
        service.extend(to: deadline)
        let cluster = ClusterIdentity(
            generation: generation, caHash: try computeCAHash(record))
        if record.cluster != cluster {
            record.cluster = cluster
            try store(record)
        }
        isExpectedToRun = true
        report(.founded(cluster, facts: GenesisFacts(settings: record.settings)))
    }

    /// Returns the record of an earlier attempt, or creates one. The CA hash is zero until the CA
    /// exists.
    private func foundingRecord(_ identity: HostIdentity, generation: UInt32)
        throws(HostFailure) -> HostRecord
    {
        try makeDirectory(paths.directory)
        if fileExists(paths.record) {
            let record = try loadRecord()
            guard record.phase == .founding, record.cluster.generation == generation,
                record.address == identity.ipv4, record.name == identity.name
            else { throw HostFailure("this machine has data from another datastore") }
            return record
        }
        guard try !driver.holdsData(), !isForeign else {
            throw HostFailure("found \(driver.name) data, but its cluster record is missing")
        }
        let record = HostRecord(
            phase: .founding, cluster: ClusterIdentity(generation: generation, caHash: .zero),
            identity: identity, endpoints: [identity.ipv4])
        try store(record)
        return record
    }

    func settleFounder(_ record: HostRecord) throws(HostFailure) {
        try driver.settle(record)
        try store(record)
        permit.withdraw()
    }

    // MARK: - Process

    /// - Parameters:
    ///   - deadline: when the service is stopped, unless it has been released.
    ///   - limit: until when the gate lets a machine without data start.
    func start(
        _ record: HostRecord, deadline: BootInstant? = nil, isBound: Bool, until limit: BootInstant
    ) throws(HostFailure) {
        try driver.checkSettings(record)
        let words = try driver.command(record)
        guard let name = words.first, let program = locateProgram(name) else {
            throw HostFailure("\(words.first ?? driver.name) is not installed")
        }
        if isBound { try permit.issue(until: limit) } else { permit.withdraw() }
        driver.maintainHost(record)
        startedAt = bootTime
        try service.start(
            ServiceSpec(
                unit: driver.unit(record.role), command: [program] + words.dropFirst(),
                logFile: paths.log, deadline: deadline, isBound: isBound,
                environment: driver.environment(record)))
    }

    /// Lets the service outlive the daemon, once the certified cluster lists this machine.
    func releaseService() throws(HostFailure) {
        permit.withdraw()
        try service.release()
    }

    func waitUntilReady(_ record: HostRecord, until deadline: BootInstant) throws(HostFailure) {
        try waitForStart(until: deadline, everyMilliseconds: 500) { problem in
            "\(driver.name) is not ready: \(explain(problem))"
        } check: { () throws(HostFailure) in
            try driver.checkReadiness(record)
            let own = try driver.nodes(record).first {
                driver.isOwn($0, record) && $0.isRegistered && !$0.isLeaving
            }
            guard let own else { throw HostFailure("the datastore does not list this machine") }
            guard record.role == .agent || own.isVoter else {
                throw HostFailure("this machine is not a voting member")
            }
        }
    }
}
