import ClusterPlan
import Cryptography
import MeshBase
import NetAddress

extension EtcdHost {
    /// Long enough for etcd's rejections after a membership change (about five seconds) and a small
    /// snapshot transfer, but shorter than the coordinator's command timeout.
    private static let joinLimit = Duration.seconds(120)
    /// After a site-wide cold start, a quorum depends on other servers. A process that has none
    /// after this time still counts as running.
    private static let healthLimit = Duration.seconds(15)

    /// A server joins as a learner first. A learner that fails to start is harmless, but a voter that
    /// fails to start breaks a quorum of two.
    func accept(_ delivery: GrantDelivery, role: DatastoreRole) throws(HostFailure) {
        let grant = try JoinGrant.open(delivery, role: role, with: settings.privateKey)
        guard !grant.endpoints.isEmpty else { throw HostFailure("the join grant lists no member") }
        try hostKey().check(
            certificate: grant.certificate, authority: grant.authority,
            identity: delivery.identity)
        var record = HostRecord(
            phase: .agent, cluster: delivery.cluster, identity: delivery.identity,
            endpoints: grant.endpoints)
        if role == .server {
            guard let server = grant.server else {
                throw HostFailure("the join grant is malformed")
            }
            let authority = try CertificateAuthority(
                certificate: grant.authority, key: server.caKey)
            if let aside = try moveAside(paths.data, suffix: ".old") {
                log("moved the data of an unfinished join to \(aside)")
            }
            try storeCA(authority)
            record.phase = .joining
            record.memberID = server.memberID
        } else {
            try writeFile(paths.caCertificate, Array(certificatePEM(grant.authority).utf8))
        }
        try writeFile(paths.certificate, Array(certificatePEM(grant.certificate).utf8))
        if let server = grant.server {
            try writeConfiguration(record, peers: server.initialCluster)
        }
        try store(record)
    }

    func startJoined(_ role: DatastoreRole) {
        restartExisting(servers: [])
        if role == .agent || isExpectedToRun { runAfterHook(role) }
    }

    func resume(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {
        guard record.phase == .agent else {
            return try runMember(record, isNew: record.phase == .joining)
        }
        // Every recorded server may have been replaced while this machine was off.
        let others = servers.filter { !record.endpoints.contains($0) }
        var updated = record
        updated.endpoints += others.prefix(EtcdPlan.memberLimit)
        try control.registerAgent(record.node, name: record.name, at: updated.endpoints)
        if updated != record { try store(updated) }
        report(.running(record.cluster, .agent))
    }

    private func runMember(_ record: HostRecord, isNew: Bool) throws(HostFailure) {
        guard isNew || fileExists(paths.writeAheadLog) else {
            report(
                .startFailed(.dataLost, reason: "the datastore's data is missing on this machine"))
            return
        }
        if !service.adopt(unit: unitName) {
            try startService()
            // A member of the certified cluster may outlive the daemon from the start.
            if !isNew { try service.release() }
        }
        do throws(HostFailure) {
            if isNew {
                try promote(record)
                try waitForHealth(at: record.address, until: bootTime + EtcdHost.healthLimit)
                // This machine may have been an agent, possibly under another name.
                try? control.removeAgent(record.node, at: [record.address])
            } else {
                try waitForProcess(record)
            }
            var settled = record
            settled.phase = .server
            if settled != record { try store(settled) }
            try service.release()
            isExpectedToRun = true
            report(.running(record.cluster, .server))
        } catch {
            abortStart(ofMember: !isNew)
            if isRemoved(record) {
                service.stop()
                report(.startFailed(.removed, reason: "this member was removed from the cluster"))
            } else {
                throw error
            }
        }
    }

    /// Waits for etcd to become healthy, but accepts a running process: other servers may not be up
    /// yet.
    private func waitForProcess(_ record: HostRecord) throws(HostFailure) {
        do throws(HostFailure) {
            try waitForHealth(at: record.address, until: bootTime + EtcdHost.healthLimit)
        } catch {
            guard service.isRunning, !mailbox.isInterrupted(within: 0) else { throw error }
        }
    }

    /// Asks the voters to promote this learner, retrying until it has caught up. A learner does not
    /// serve that request itself.
    private func promote(_ record: HostRecord) throws(HostFailure) {
        let end = bootTime + EtcdHost.joinLimit
        var progress = StartProgress(self)
        let others = record.endpoints.filter { $0 != record.address }
        while true {
            guard service.isRunning else { throw HostFailure(exitMessage) }
            let problem: String
            switch Result(catching: { try control.promote(record.memberID, at: others) }) {
            case .success(nil): return
            case .success(.memberNotFound?):
                throw HostFailure("the cluster does not list this member")
            case .success(let rejection?): problem = rejection.rawValue
            case .failure(let error): problem = "\(error)"
            }
            guard bootTime < end else { throw HostFailure("not promoted in time: \(problem)") }
            progress.note(problem)
            if mailbox.isInterrupted(within: 500) { throw HostFailure("interrupted") }
        }
    }

    /// Whether the other members no longer list this one. Returns `false` if they do not respond.
    private func isRemoved(_ record: HostRecord) -> Bool {
        let others = record.endpoints.filter { $0 != record.address }
        guard !others.isEmpty, let members = try? control.members(at: others) else { return false }
        return !members.contains { member in
            member.ipv4 == record.address && [record.name, ""].contains(member.name)
                && (record.memberID == 0 || record.memberID == member.id)
        }
    }

    /// Registers this agent again if it is missing, because restoring a snapshot clears the agent
    /// list.
    ///
    /// Requires two consecutive probes, because a leaving agent may finish one probe after its
    /// removal.
    private func registerIfMissing(
        _ record: HostRecord, among agents: [ClusterAgent]
    ) throws(HostFailure) {
        let wasMissing = isAgentMissing
        isAgentMissing =
            record.phase == .agent && agents.count < EtcdPlan.agentLimit
            && !agents.contains { $0.node == record.node }
        guard wasMissing, isAgentMissing else { return }
        try control.registerAgent(record.node, name: record.name, at: record.endpoints)
    }

    /// Reports health, members and agents, and saves the members' addresses for the next start.
    func probe(servers: [IPAddress], site: String?) {
        do throws(HostFailure) {
            var record = try loadRecord()
            // Every recorded server may have moved since the last probe.
            let others = servers.filter { !record.endpoints.contains($0) }.prefix(
                EtcdPlan.memberLimit)
            let endpoints = record.phase == .agent ? record.endpoints + others : [record.address]
            let agents = try control.agents(at: endpoints)
            try registerIfMissing(record, among: agents)
            let members = try control.members(at: endpoints)
            let addresses = members.filter { !$0.isLearner && $0.isStarted }
                .compactMap { $0.ipv4 }.sorted()
            if addresses != record.endpoints, !addresses.isEmpty {
                record.endpoints = addresses
                try store(record)
            }
            lastAgents = agents
            report(.observed(Observation(isHealthy: true, members: members, agents: agents)))
        } catch {
            guard let members = recordNewVoters() else {
                return report(.unobservable(reason: error.description))
            }
            report(.observed(Observation(isHealthy: false, members: members, agents: lastAgents)))
        }
    }
}
