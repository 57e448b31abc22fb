import ClusterPlan
import Glibc
import LinuxIO
import MeshBase
import NetAddress

/// Manages one kind of datastore on this machine. Runs on the executor's thread.
///
/// The record on disk is written ahead of each process change: `founding` before the first start,
/// and `server` before the release. A daemon that is killed at any point can therefore recover its
/// state.
protocol DatastoreHost: AnyObject {
    var settings: ClusterExecutor.Settings { get }
    var mailbox: CommandMailbox { get }
    var report: @Sendable (HostReport) -> Void { get }
    var paths: HostPaths { get }
    var service: any InitSystem { get }
    /// The service name in the init system.
    var unitName: String { get }
    /// Set while the datastore should be running, so that an exit is reported.
    var isExpectedToRun: Bool { get set }
    /// The datastore's name in messages.
    var serviceName: String { get }
    /// `nil` if the datastore is not known to run etcd.
    var etcd: LocalEtcd? { get }
    /// The last cause that ``postpone(_:_:because:)`` logged.
    var lastPostponement: String { get set }

    func inspect() throws(HostFailure) -> LocalDatastore
    /// Starts a single-server cluster. Nothing about it leaves the machine before the release.
    func found(_ identity: HostIdentity, generation: UInt32, deadline: BootInstant)
        throws(HostFailure)
    /// Stores the founder's record once READY is certified. From then on, an empty data directory
    /// must never bootstrap a new cluster.
    func settleFounder(_ record: HostRecord) throws(HostFailure)
    /// Moves the data outside the executor's directory to a backup location. The service is stopped.
    func setDataAside(generation: UInt32) throws(HostFailure)
    func makeRequest(_ identity: HostIdentity) throws(HostFailure) -> [UInt8]
    /// - Throws: why the join is postponed.
    func admit(_ admission: Admission) throws(HostFailure) -> HostReport
    /// Verifies a grant, and stores its credentials and this machine's record.
    func accept(_ delivery: GrantDelivery, role: DatastoreRole) throws(HostFailure)
    /// Starts the datastore for the first time after a grant.
    func startJoined(_ role: DatastoreRole)
    /// Starts or adopts the datastore of a machine that has joined or is joining.
    ///
    /// - Parameter servers: the machines that advertise themselves as ready servers.
    func resume(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure)
    func probe(servers: [IPAddress], site: String?)
    /// Removes a member that never became a voter. Does nothing if it has become one since.
    func evict(_ memberID: UInt64)
    /// Removes a server or an agent by name or address. Succeeds if it is already gone.
    func expel(_ identity: HostIdentity, reason: String) throws(HostFailure)
    /// Tries to transfer the leadership to this server.
    func moveLeader(_ move: LeaderMove)
    /// Follows a rotation of the servers' secret, and seals a rotated secret to each recipient.
    func shareSecret(with recipients: [SecretRecipient])
    /// Considers a secret that another server sealed to this machine.
    func acceptSecret(_ sealed: [UInt8])
    /// The last lines that the datastore's etcd wrote, with their timestamps.
    func recentOutput() -> String
    /// Whether a service in this record's phase must stop when the daemon exits.
    func isBound(_ record: HostRecord) -> Bool
}

extension DatastoreHost {
    func setDataAside(generation: UInt32) throws(HostFailure) {}
    func moveLeader(_ move: LeaderMove) {}
    func shareSecret(with recipients: [SecretRecipient]) {}
    func acceptSecret(_ sealed: [UInt8]) {}

    /// Processes commands until the daemon exits.
    func run(_ rollback: RollbackDetector) {
        while true {
            switch mailbox.next() {
            case .command(let command): execute(command, rollback)
            case .processEnded(let id): handleExit(of: id)
            case .shutDown:
                let record = try? loadRecord()
                if record.map({ isBound($0) }) ?? true { service.stop() }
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
            case .found(let identity, let generation, let deadline):
                do throws(HostFailure) {
                    try found(identity, generation: generation, deadline: deadline)
                } catch {
                    service.stop()
                    report(.foundingFailed(generation: generation, reason: error.description))
                }
            case .extendDeadline(let deadline): service.extend(to: deadline)
            case .release(let cluster): release(cluster)
            case .stop: stopDatastore()
            case .setAside(let generation, let reason):
                if fileExists(leftMarker), case .foreign = try inspect() {
                    throw HostFailure(
                        "this machine now has another datastore; stop it and move its data elsewhere"
                    )
                }
                try moveDataAside(generation: generation, reason: reason)
                removeFile(leftMarker)
                report(.asideSet)
            case .makeRequest(let identity): report(.requestMade(try makeRequest(identity)))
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
                guard rollback.isProven(by: recentOutput) else {
                    return restartExisting(servers: servers)
                }
                stopDatastore()
                report(.startFailed(.dataLost, reason: RollbackDetector.reason))
            case .probe(let servers, let site):
                // Some datastores restart their etcd themselves and never exit.
                guard rollback.isProven(by: recentOutput) else {
                    return probe(servers: servers, site: site)
                }
                stopDatastore()
                report(.exited(reason: RollbackDetector.reason))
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
            case .retire(let generation):
                isExpectedToRun = false
                // Write the marker first, so that a machine that crashes here does not rejoin.
                try writeFile(leftMarker, Array("generation \(generation)\n".utf8))
                try moveDataAside(generation: generation, reason: "an operator ran `cluster leave`")
                report(.retired)
            }
        } catch {
            report(.failed(reason: error.description))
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
            record.phase = .server
            try settleFounder(record)
            if service.isRunning { try service.release() }
            runAfterHook(.server, isFounder: true)
        } catch {
            end(because: error.description)
        }
    }

    private func join(_ delivery: GrantDelivery, _ role: DatastoreRole) {
        do throws(HostFailure) {
            try hooks.before(role)
        } catch {
            return report(.startFailed(.transient, reason: error.description))
        }
        do throws(HostFailure) {
            try accept(delivery, role: role)
        } catch {
            return report(.startFailed(.badGrant, reason: error.description))
        }
        startJoined(role)
    }

    /// Resumes from the phase in the record.
    func restartExisting(servers: [IPAddress]) {
        do throws(HostFailure) {
            let record = try loadRecord()
            guard record.phase != .founding else {
                throw HostFailure("the bootstrap of this datastore is not certified")
            }
            try resume(record, servers: servers)
        } catch {
            report(.startFailed(.transient, reason: error.description))
        }
    }

    /// Stops the datastore and reports that as an exit.
    func end(because reason: String) {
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
        report(.exited(reason: exitMessage))
    }

    /// Stops the datastore, renames its data, and logs the new location.
    private func moveDataAside(generation: UInt32, reason: String) throws(HostFailure) {
        stopDatastore()
        let parent = paths.directory.parentPath
        let before = Set(directoryEntries(parent))
        try setDataAside(generation: generation)
        try moveAside(paths.directory, suffix: ".fenced-g\(generation)")
        guard
            let name = directoryEntries(parent).first(where: {
                !before.contains($0) && $0.contains(".fenced-g")
            })
        else { return }
        settings.inform(
            "moved this machine's \(serviceName) data to a backup location (\(parent)/\(name), "
                + "and anything else named *fenced-g\(generation)*): \(reason)")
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

    /// Looks for voters that no successful probe has listed. A server that fails right after its
    /// promotion can take the quorum with it, and `doctor` and a restore must still count it.
    ///
    /// - Returns: all members if there is such a voter, and otherwise `nil`.
    func recordNewVoters() -> [DatastoreMember]? {
        guard var record = try? loadRecord(), record.phase == .server,
            let members = try? etcd?.members(at: record.address)
        else { return nil }
        let added = Set(members.filter(\.isVoter).compactMap(\.ipv4))
            .subtracting(record.endpoints + [record.address])
        guard !added.isEmpty else { return nil }
        record.endpoints = (record.endpoints + added).sorted()
        try? store(record)
        return members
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

    /// The message for a service that has exited.
    var exitMessage: String { "\(serviceName) exited: \(service.exitCause(logFile: paths.log))" }

    func recentOutput() -> String { readLogLines(paths.log) }

    var hooks: BootstrapHooks {
        BootstrapHooks(directory: settings.hookDirectory, interrupt: mailbox.interrupt)
    }

    /// Runs the operator's `after` hook, and records a failure in the file `hook-problem`.
    func runAfterHook(_ role: DatastoreRole, isFounder: Bool = false) {
        let file = paths.directory + "/hook-problem"
        do throws(HostFailure) {
            try hooks.after(role, isFounder: isFounder)
            removeFile(file)
        } catch {
            try? writeFile(file, Array("\(error)\n".utf8))
        }
    }

    /// Stops the datastore, even one from an earlier run of the daemon that has not been adopted
    /// yet.
    private func stopDatastore() {
        isExpectedToRun = false
        if fileExists(paths.record) { _ = service.adopt(unit: unitName) }
        service.stop()
    }

    /// Handles a failed start. A member of the certified cluster keeps running, because it may
    /// become ready without this daemon. Any other datastore is stopped, unless an urgent command
    /// is queued and will decide.
    func abortStart(ofMember isMember: Bool) {
        if !isMember, !mailbox.isInterrupted(within: 0) { service.stop() }
    }

    /// Repeats `check` until it passes, and applies queued deadline renewals meanwhile.
    ///
    /// - Parameter timeout: returns the error message, given why the last check failed.
    /// - Throws: if the datastore exits, `deadline` passes or an urgent command arrives.
    func waitForStart(
        until deadline: BootInstant, everyMilliseconds interval: Int32,
        timeout: (String) -> String, check: () throws(HostFailure) -> Void
    ) throws(HostFailure) {
        var deadline = deadline
        var problem = "no response"
        var progress = StartProgress(self)
        while true {
            for renewed in mailbox.takeDeadlines() {
                service.extend(to: renewed)
                deadline = renewed
            }
            guard service.isRunning else { throw HostFailure(exitMessage) }
            guard bootTime < deadline else { throw HostFailure(timeout(problem)) }
            do throws(HostFailure) {
                return try check()
            } catch {
                problem = error.description
            }
            progress.note(problem)
            if mailbox.isInterrupted(within: interval) { throw HostFailure("interrupted") }
        }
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
