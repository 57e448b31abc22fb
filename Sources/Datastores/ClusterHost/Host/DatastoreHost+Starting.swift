import CProcess
import ClusterModel
import Cryptography
import Glibc
import MeshBase
import NetAddress

/// Inspects the disk, bootstraps a cluster, and starts the datastore's process.
extension DatastoreHost {
    var isForeign: Bool { !fileExists(paths.record) && driver.isForeign }

    func inspect() throws(HostFailure) -> LocalDatastore {
        try completeManualUndo()
        if driver.takeover?.isUnderWay == true { try adopt(isFounder: false) }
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
        case .bootstrapping: return .bootstrapping(record.cluster)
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

    // MARK: - Bootstrap

    /// Starts a single-server cluster. Nothing about it leaves the machine before the release.
    func found(
        _ identity: HostIdentity, generation: UInt32, from source: BootstrapSource,
        deadline: BootInstant
    )
        throws(HostFailure)
    {
        if driver.caDependsOnClock,
            let problem = clockProblem(now: cprocess_wall_time(), built: buildTime)
        {
            throw HostFailure(problem)
        }
        var record = try bootstrapRecord(identity, generation: generation)
        guard bootTime < deadline else { throw HostFailure("the deadline has passed") }
        if !service.isRunning {
            try hooks.before(.server, isFounder: true)
            try loadData(from: source, &record)
            try driver.prepareBootstrap(record, identity)
            // Keep the hash from an earlier attempt, which may already have been proposed.
            if record.settings == nil {
                record.settings = try driver.settingsHash()
                try store(record)
            }
            try driver.configure(record, servers: [])
            try start(record, deadline: deadline, isBound: true, until: deadline)
        }
        try driver.completeStart(record, until: deadline)
        service.extend(to: try waitUntilReady(record, until: deadline))
        guard !isMigrationPending(source) else {
            throw HostFailure("K3s did not move its SQLite data into etcd")
        }
        try removeFormerNodes(from: source, record)
        let cluster = ClusterIdentity(
            generation: generation, caHash: try computeCAHash(record))
        if record.cluster != cluster {
            record.cluster = cluster
            try store(record)
        }
        // The servers of an earlier generation must not take this etcd for their own.
        _ = try? shareHistory(.original, record)
        isExpectedToRun = true
        report(.founded(cluster, facts: BootstrapFacts(settings: record.settings)))
    }

    /// Returns the record of an earlier attempt, or creates one. The CA hash is zero until the CA
    /// exists.
    private func bootstrapRecord(_ identity: HostIdentity, generation: UInt32)
        throws(HostFailure) -> HostRecord
    {
        try makeDirectory(paths.directory)
        if fileExists(paths.record) {
            let record = try loadRecord()
            guard record.phase == .bootstrapping, record.cluster.generation == generation,
                record.address == identity.ipv4, record.node == identity.node
            else { throw HostFailure("this machine has data from another datastore") }
            return record
        }
        guard try !driver.holdsData(), !isForeign else {
            throw HostFailure("found \(driver.name) data, but its cluster record is missing")
        }
        var record = HostRecord(
            phase: .bootstrapping, cluster: ClusterIdentity(generation: generation, caHash: .zero),
            identity: identity, endpoints: [identity.ipv4])
        record.cluster.caHash = try driver.createCA(record) ?? .zero
        try store(record)
        return record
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
        // The deleted files are gone with the process that had them open.
        failures.clear { $0 == .etcdFiles }
        maintainHost(record)
        startedAt = bootTime
        try service.start(
            ServiceSpec(
                unit: driver.unit(record.role), command: [program] + words.dropFirst(),
                logFile: paths.log, deadline: deadline, isBound: isBound,
                environment: driver.environment(record)))
    }

    /// Waits until the datastore is ready and lists this machine, and applies queued deadline
    /// renewals meanwhile.
    ///
    /// - Returns: the renewed deadline.
    /// - Throws: if the datastore exits, `deadline` passes or an urgent command arrives.
    @discardableResult
    func waitUntilReady(_ record: HostRecord, until deadline: BootInstant) throws(HostFailure)
        -> BootInstant
    {
        var deadline = deadline
        var problem = "no response"
        var progress = StartProgress(self)
        // In milliseconds. etcd is ready within a second or two, and Kubernetes much later.
        var pause: Int32 = 100
        while true {
            for renewed in mailbox.takeDeadlines() {
                service.extend(to: renewed)
                deadline = renewed
            }
            guard service.isRunning else { throw exitFailure }
            guard bootTime < deadline else {
                throw HostFailure("\(driver.name) is not ready: \(explain(problem))")
            }
            do throws(HostFailure) {
                try checkReadiness(record)
                return deadline
            } catch {
                guard !error.isPermanent else { throw error }
                problem = error.description
            }
            progress.note(problem)
            if mailbox.isInterrupted(within: pause) { throw HostFailure("interrupted") }
            pause = min(pause + 25, 500)
        }
    }

    private func checkReadiness(_ record: HostRecord) throws(HostFailure) {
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
