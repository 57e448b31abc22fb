import ClusterModel
import Glibc
import LinuxIO
import MeshBase
import NetAddress

/// Runs a datastore through its ``DatastoreDriver``, as a service of the machine's init system or as
/// a supervised child. Runs on the executor's thread.
///
/// The record on disk is written ahead of each process change: `bootstrapping` before the first start,
/// and `server` before the release. A daemon that is killed at any point can therefore recover its
/// state.
final class DatastoreHost {
    let settings: ClusterExecutor.Settings
    let mailbox: CommandMailbox
    let report: @Sendable (HostReport) -> Void
    let driver: any DatastoreDriver
    let paths: HostPaths
    let service: any InitSystem
    /// Set while the datastore should be running, so that an exit is reported.
    var isExpectedToRun = false
    /// When this node last started the service.
    var startedAt: BootInstant? {
        didSet {
            hasProof = false
            isStartRecorded = false
            etcdRepairs.noteStart()
            etcdConsistency = EtcdConsistencyCheck()
            differingServers = []
            failures.clear { $0 == .nodeReadiness || $0 == .etcdData }
        }
    }
    /// Whether the stopped datastore's data is known to have no write that the cluster lacks.
    var hasProof: Bool = false
    /// Whether etcd's list of starts has the present one.
    var isStartRecorded: Bool = false
    var etcdConsistency: EtcdConsistencyCheck = EtcdConsistencyCheck()
    /// The servers whose data no majority had at the last comparison.
    var differingServers: [IPAddress] = []
    var etcdRepairs: EtcdRepairSchedule = EtcdRepairSchedule()
    /// Set from the receipt of a grant until the first start succeeds.
    var isAfterHookDue = false
    let failures: StepFailures
    /// The last cause that ``postpone(_:_:because:)`` logged.
    private var lastPostponement: String = ""
    /// The servers and agents at the last successful probe.
    var lastNodes: [DatastoreNode] = []
    let keeper: NodeKeeper
    let steps: ChangeSteps

    init(
        settings: ClusterExecutor.Settings, mailbox: CommandMailbox, failures: StepFailures,
        report: @escaping @Sendable (HostReport) -> Void
    ) {
        self.settings = settings
        self.mailbox = mailbox
        self.failures = failures
        self.report = report
        driver = settings.runner.makeDriver(settings, mailbox.interrupt)
        keeper = NodeKeeper(driver: driver, settings: settings)
        steps = ChangeSteps(driver: driver, settings: settings)
        paths = HostPaths(directory: settings.directory, logName: driver.logName)
        service = driver.service(
            child: SupervisedService(
                supervisor: settings.supervisor, processFile: paths.process,
                onExit: { mailbox.post(.processEnded($0)) }))
    }

    /// Processes commands until the daemon exits.
    func run(_ rollback: RollbackDetector) {
        while true {
            switch mailbox.next() {
            case .command(let command): execute(command, rollback)
            case .processEnded(let id): handleExit(of: id)
            case .shutDown:
                let phase = (try? loadRecord())?.phase
                if phase != .server, phase != .agent { service.stop() }
                mailbox.finish()
                // Keep the thread alive, because its exit would kill a supervisor that is not
                // released yet.
                while true { pause() }
            }
        }
    }

    private func execute(_ command: HostCommand, _ rollback: RollbackDetector) {
        do throws(HostFailure) {
            switch command {
            case .inspect:
                report(.inspected(fileExists(leftMarker) ? .retired : try inspect()))
            case .found(let identity, let generation, let deadline, let source):
                do throws(HostFailure) {
                    try found(identity, generation: generation, from: source, deadline: deadline)
                } catch {
                    service.stop()
                    report(.bootstrapFailed(generation: generation, reason: error.cause))
                }
            case .extendDeadline(let deadline): service.extend(to: deadline)
            case .release(let cluster): release(cluster)
            case .stop: stopDatastore()
            case .setAside(let generation, let grounds):
                if fileExists(leftMarker), case .foreign = try inspect() {
                    throw HostFailure(
                        "this machine now has another datastore; stop it and move its data elsewhere"
                    )
                }
                try setDataAside(generation: generation, on: grounds)
                removeFile(leftMarker)
                report(.dataSetAside)
            case .adopt(let isFounder):
                try adopt(isFounder: isFounder)
                report(.dataSetAside)
            case .makeRequest(let identity): report(.requestMade(try driver.makeRequest(identity)))
            case .admit(let admission):
                do throws(HostFailure) {
                    let outcome = try admit(admission)
                    if case .admitted = outcome { lastPostponement = "" }
                    report(outcome)
                } catch {
                    report(postpone(admission, because: error))
                }
            case .startJoined(let delivery): join(delivery, .server)
            case .startAgent(let delivery): join(delivery, .agent)
            case .restartExisting(let servers):
                if let outcome = reportInsteadOfStart(rollback, servers: servers) {
                    return report(outcome)
                }
                attend(to: .logRotation, service.rotateLog)
                restartExisting(servers: servers)
            case .probe(let servers, let site, let isSiteExplicit):
                // Some datastores restart their etcd themselves and never exit.
                guard rollback.isProven(by: recentOutput) else {
                    return probe(servers: servers, site: site, isSiteExplicit: isSiteExplicit)
                }
                stopDatastore()
                report(.exited(reason: FailureCause(RollbackDetector.reason)))
            case .evict(let memberID):
                evict(memberID)
                report(.evicted(memberID: memberID))
            case .expel(let leaver, let nonce, let reason):
                try expel(leaver, reason: reason)
                report(.expelled(leaver.node, nonce: nonce))
            case .moveLeader(let move):
                moveLeader(move)
                report(.leaderMoved)
            case .shareSecret(let recipients): shareSecret(with: recipients)
            case .acceptSecret(let sealed): acceptSecret(sealed)
            case .step(let step): report(steps.take(step))
            case .retire(let generation):
                isExpectedToRun = false
                // Write the marker first, so that a machine that crashes here does not rejoin.
                try writeFile(leftMarker, Array("generation \(generation)\n".utf8))
                let credentials = ServerCredentials(driver, settings)
                try setDataAside(
                    generation: generation, on: .order("an operator ran `cluster leave`"))
                attend(to: .serverCredentials, credentials.remove)
                report(.retired)
            }
        } catch {
            report(.failed(reason: error.cause))
        }
    }

    /// Called once READY is certified. The record is written before the release: if the daemon dies
    /// in between, the datastore stops, and the next run restarts it as a certified member.
    private func release(_ cluster: ClusterIdentity) {
        do throws(HostFailure) {
            var record = try loadRecord()
            guard record.cluster == cluster else {
                throw HostFailure("the cluster on this machine is not the certified cluster")
            }
            seed.remove()
            record.phase = .server
            try driver.settle(record)
            try store(record)
            permit.withdraw()
            if service.isRunning { try service.release() }
            runAfterHook(.server, isFounder: true)
        } catch {
            end(because: error.cause)
        }
    }

    /// Stops the datastore and reports that as an exit.
    func end(because reason: FailureCause) {
        isExpectedToRun = false
        service.stop()
        report(.exited(reason: reason))
    }

    /// Handles a supervisor's exit, and reports it if it was unexpected.
    private func handleExit(of id: pid_t) {
        guard service.processID == id, !service.isRunning else { return }
        service.forget()
        guard isExpectedToRun else { return }
        isExpectedToRun = false
        report(.exited(reason: exitFailure.cause))
    }

    // MARK: - Helpers

    /// Writes a line to the daemon's log. Every removal and every rename of data must call this.
    func log(_ line: String) { settings.log(line) }

    /// Postpones a join, and logs the cause unless it is unchanged. Joiners retry every few seconds.
    func postpone(
        _ admission: Admission, _ reason: PostponeReason = .unhealthy, because cause: HostFailure
    ) -> HostReport {
        if lastPostponement != cause.description {
            lastPostponement = cause.description
            settings.inform("postponed the join of \(admission.joiner.name): \(cause)")
        }
        return admission.postponed(reason)
    }

    /// A file that exists from `cluster leave` until `cluster rejoin`.
    private var leftMarker: String { settings.directory + ".left" }

    func loadRecord() throws(HostFailure) -> HostRecord {
        try HostRecord(in: paths.directory)
    }

    func store(_ record: HostRecord) throws(HostFailure) {
        try record.store(in: paths.directory)
    }

    var bootTime: BootInstant { SystemClock.boot() }

    /// For a service that has exited.
    var exitFailure: HostFailure {
        HostFailure("\(driver.name) exited: \(service.exitCause(logFile: paths.log))")
    }

    /// The last lines that the datastore's etcd wrote, with their timestamps.
    func recentOutput() -> String {
        (try? loadRecord()).flatMap(driver.etcdOutput) ?? readLogLines(paths.log)
    }

    /// The service name in the init system.
    var unitName: String { driver.unit((try? loadRecord())?.role ?? .server) }

    var permit: StartPermit { StartPermit(directory: paths.directory) }

    var hooks: BootstrapHooks {
        BootstrapHooks(directory: settings.hookDirectory, interrupt: mailbox.interrupt)
    }

    /// Runs the operator's `after` hook, and records a failure in the file `hook-problem`.
    func runAfterHook(_ role: DatastoreRole, isFounder: Bool = false) {
        do throws(HostFailure) {
            try hooks.after(role, isFounder: isFounder)
            removeFile(paths.hookProblem)
        } catch {
            log("\(FindingCode.afterHook.text): \(error)")
            try? writeFile(paths.hookProblem, Array("\(error)\n".utf8))
        }
    }

    /// Stops the datastore, even one from an earlier run of the daemon that has not been adopted
    /// yet.
    func stopDatastore() {
        isExpectedToRun = false
        if fileExists(paths.record) { _ = service.adopt(unit: unitName) }
        service.stop()
    }

    /// A failed check is often only a symptom, such as a refused connection.
    func explain(_ problem: String) -> String {
        let output = service.latestOutput(logFile: paths.log)
        return DatastoreLog.latestProblem(in: output).map { "\(problem); its log has: \($0)" }
            ?? problem
    }
}

extension Admission {
    func postponed(_ reason: PostponeReason) -> HostReport {
        .postponed(joiner: joiner.node, nonce: nonce, reason)
    }

    func refused(_ reason: JoinRejectionReason) -> HostReport {
        .refused(joiner: joiner.node, nonce: nonce, reason)
    }
}
