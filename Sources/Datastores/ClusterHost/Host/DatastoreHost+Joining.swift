import ClusterModel
import Cryptography
import MeshBase
import NetAddress

extension DatastoreHost {
    /// Stores a grant's credentials and this machine's record, and starts the datastore.
    func join(_ delivery: GrantDelivery, _ role: DatastoreRole) {
        do throws(HostFailure) {
            try hooks.before(role)
        } catch {
            return report(.startFailed(.transient, reason: error.cause))
        }
        do throws(HostFailure) {
            guard try !driver.holdsData(), !isForeign else {
                throw HostFailure("found \(driver.name) data that does not belong to this mesh")
            }
            try makeDirectory(paths.directory)
            try store(try driver.accept(delivery, role: role, key: settings.privateKey))
        } catch {
            return report(.startFailed(.badGrant, reason: error.cause))
        }
        isAfterHookDue = true
        restartExisting(servers: [])
    }

    /// Starts or adopts the datastore of a machine that has joined or is joining.
    ///
    /// - Parameter servers: the machines that advertise themselves as ready servers.
    func restartExisting(servers: [IPAddress]) {
        do throws(HostFailure) {
            try resume(try loadRecord(), servers: servers)
        } catch {
            report(.startFailed(.transient, reason: error.cause))
        }
    }

    private func resume(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {
        guard record.phase != .bootstrapping else {
            throw HostFailure("the bootstrap of this datastore is not certified")
        }
        if record.phase == .server, driver.removal(record) != nil {
            if isRemoved(record, by: servers) { return report(proven(.removed, Self.removal)) }
            // Another history may have caused it, and K3s would discard the data at its start.
            driver.forgetRemoval()
        }
        if record.phase == .server, let loss = try driver.memberLossReason(record) {
            return report(proven(.dataLost, FailureCause(loss)))
        }
        if record.phase == .agent, let loss = driver.agentLossReason(record) {
            return report(proven(.removed, FailureCause(loss)))
        }
        guard !driver.hasProcess(record.role) else {
            return try run(record, isNew: record.phase == .joining, servers: servers)
        }
        var updated = record
        updated.addEndpoints(servers)
        try driver.completeStart(updated, until: bootTime + settings.joinTimeout)
        if updated != record { try store(updated) }
        reportRunning(record)
    }

    private func reportRunning(_ record: HostRecord) {
        isExpectedToRun = true
        report(.running(record.cluster, record.role))
        if isAfterHookDue { runAfterHook(record.role) }
        isAfterHookDue = false
    }

    private func run(
        _ known: HostRecord, isNew: Bool, servers: [IPAddress]
    ) throws(HostFailure) {
        var record = known
        if record.role == .agent, !servers.isEmpty { record.endpoints = servers }
        if record != known { try store(record) }
        // Also needed for a unit that was started at boot and is in a restart loop.
        followCARotation(record, servers: servers + record.endpoints)
        if record.phase == .server { followSecretRotation(isStarting: true) }
        if !service.adopt(unit: unitName) {
            try driver.configure(record, servers: servers + record.endpoints)
            try start(record, isBound: isNew, until: bootTime + settings.joinTimeout)
            // A member of the certified cluster may outlive the daemon from the start.
            if !isNew { try service.release() }
        }
        let isMember = !isNew && driver.hasJoined(record)
        do throws(HostFailure) {
            let limit =
                isNew || record.role == .agent ? settings.joinTimeout : driver.restartLimit
            let deadline = bootTime + limit
            try driver.completeStart(record, until: deadline)
            do throws(HostFailure) {
                try waitUntilReady(record, until: deadline)
            } catch {
                if !isMember, !error.isPermanent, isStillStarting(record) {
                    let reason = "\(driver.name) is still starting (\(error.description))"
                    return report(.startFailed(.inProgress, reason: FailureCause(reason)))
                }
                // A member may be waiting for other servers, but a joiner must become ready.
                guard isMember, service.isRunning, !mailbox.isInterrupted(within: 0),
                    !isRemoved(record, by: servers)
                else { throw error }
            }
            var settled = record
            if isNew {
                guard try computeCAHash(record) == record.cluster.caHash else {
                    throw HostFailure("this is not the certified cluster")
                }
                settled.phase = .server
                try driver.settle(settled)
                try store(settled)
            }
            permit.withdraw()
            try service.release()
            reportRunning(record)
        } catch {
            let isInterrupted = mailbox.isInterrupted(within: 0)
            let hasTimedOut = service.isRunning && !isInterrupted
            // A member may become ready without this daemon, and an urgent command decides itself.
            if !isMember, !isInterrupted { service.stop() }
            var informed = record
            informed.endpoints = servers + record.endpoints.filter { !servers.contains($0) }
            // A machine that has not finished its join has no data of its own.
            if record.phase == .server
                ? isRemoved(record, by: servers) : driver.wasRemoved(informed)
            {
                return report(proven(.removed, Self.removal))
            }
            guard hasTimedOut, driver.mayHoldStaleGrant(record) else { throw error }
            try driver.discardJoin()
            // Without a record, the machine requests admission again.
            removeFile(paths.record)
            report(.startFailed(.badGrant, reason: error.cause))
        }
    }

    /// Whether a first start that is not ready yet should keep running, because the cluster has
    /// accepted this machine. The next attempt then adopts the process.
    private func isStillStarting(_ record: HostRecord) -> Bool {
        guard let startedAt, driver.mayContinueFirstStart(after: bootTime - startedAt),
            service.isRunning, !mailbox.isInterrupted(within: 0), driver.removal(record) == nil
        else { return false }
        return record.role == .server ? (try? driver.holdsData()) == true : driver.hasJoined(record)
    }
}

extension HostRecord {
    /// Adds the servers that the mesh reports, because every recorded one may have been replaced.
    mutating func addEndpoints(_ servers: [IPAddress]) {
        endpoints += servers.filter { !endpoints.contains($0) }.prefix(EtcdPlan.memberLimit)
    }
}
