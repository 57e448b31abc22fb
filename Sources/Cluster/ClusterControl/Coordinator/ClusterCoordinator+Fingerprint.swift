import ClusterModel
import MeshBase
import NetAddress

extension ClusterCoordinator {
    /// Hashes the entire state, independently of dictionary order. Bootstrap logs record this hash.
    package func fingerprint(into print: inout Fingerprint) {
        mesh.fingerprint(into: &print)
        for key in publisher.published.keys.sorted() {
            print.mix(key)
            print.mix(publisher.published[key] ?? [])
        }
        lifecycle.stage.fingerprint(into: &print)
        print.mix(lifecycle.pending.map { $0.command.ordinal } ?? -1)
        print.mix(lifecycle.pending?.expires)
        if let progress = lifecycle.pending?.progress { print.mix(progress) }
        print.mix(lifecycle.notBefore)
        print.mix(mesh.startedAt)
        print.mix(lifecycle.startFailures)
        print.mix(lifecycle.isFirstStartSlow)
        print.mix(health.outage?.since)
        print.mix(health.outage?.failures ?? 0)
        print.mix(health.outage?.othersHaveQuorum ?? false)
        print.mix(joinProgress.waitingSince)
        print.mix(joinProgress.due)
        print.mix(promotion.candidateSince)
        print.mix(promotion.isBeingPromoted)
        print.mix(UInt64(lifecycle.archivedInGeneration))
        print.mix(lifecycle.lastError.text)
        if lifecycle.hasInspectionFailed { print.mix(lifecycle.hasInspectionFailed) }
        for node in handover.nodes { print.mix(node) }
        print.mix(handover.nonce)
        print.mix(handover.sentAt)
        print.mix(handover.isDone)
        print.mix(mesh.siteFacts, \.encoded)
        if let target = mesh.serverTarget {
            print.mix(ScalingFact(target).encoded)
            print.mix(mesh.isScaling)
            print.mix(mesh.scalingFacts, \.encoded)
            print.mix(scaling.due)
            for voter in scaling.leaseVoters.sorted() { print.mix(voter) }
        }
        print.mix(mesh.turnFacts, \.encoded)
        print.mix(planner.drain?.dueAt)
        if let sponsor = lifecycle.sponsor { print.mix(sponsor) }
        if let since = lifecycle.admissions.slotHeldSince { print.mix(since) }
        if let move = lifecycle.move {
            print.mix(move.deadline)
            print.mix(move.steps.count)
        }
        lifecycle.leaderPlacement.fingerprint(into: &print)
        lifecycle.receivedSecrets.fingerprint(into: &print)
        lifecycle.admissions.fingerprint(into: &print)
        lifecycle.observed.fingerprint(into: &print)
    }
}

extension MeshView {
    fileprivate func fingerprint(into print: inout Fingerprint) {
        mixBootstrap(into: &print)
        for id in peers.keys.sorted() {
            guard let peer = peers[id] else { continue }
            print.mix(id)
            print.mix(peer.staticKey.bytes.bytes)
            print.mix(peer.ipv4?.bytes ?? [])
            print.mix(peer.ipv6.bytes)
            print.mix(peer.hostname)
            print.mix(peer.dnsLabel)
            print.mix(peer.isAlive)
            print.mix(peer.isObserved)
            print.mix(livenessPeriods[id]?.since)
            print.mix(livenessPeriods[id]?.until)
            print.mix(peer.mayServe)
            for role in peer.deniedRoles.map(\.rawValue).sorted() { print.mix(UInt64(role)) }
        }
        for node in revoked.sorted() { print.mix(node) }
        for node in forgotten.sorted() { print.mix(node) }
        for (name, node) in owners.sorted(by: { $0.key < $1.key }) {
            print.mix(name)
            print.mix(node)
        }
        print.mix(roleFacts, \.encoded)
        for member in confirmedList?.members ?? [] { print.mix(member.id) }
        print.mix(memberFacts, \.encoded)
        print.mix(conflicts, \.bytes)
        conflictAlarms.fingerprint(into: &print)
        print.mix(joinStatuses, \.encoded)
    }

    private func mixBootstrap(into print: inout Fingerprint) {
        print.mix(bootstrapping.phase.rawValue)
        print.mix(UInt64(bootstrapping.generation))
        print.mix(bootstrapping.owner?.bytes.bytes ?? [])
        print.mix(bootstrapping.startDeadline)
        print.mix(bootstrapping.caHash?.bytes ?? [])
        print.mix(bootstrapping.facts.encoded)
        print.mix(bootstrapping.isOwner)
        print.mix(bootstrapping.isChosen)
        print.mix(bootstrapping.reason)
        if let source = bootstrapping.appointedSource { print.mix(source.rawValue) }
    }
}

extension Stage {
    fileprivate func fingerprint(into print: inout Fingerprint) {
        switch self {
        case .inspecting: print.mix(1)
        case .empty: print.mix(2)
        case .bootstrapping(let run):
            print.mix(3)
            print.mix(UInt64(run.generation))
            print.mix(run.deadline)
            print.mix(run.cluster?.caHash.bytes ?? [])
            print.mix(run.facts.encoded)
        case .halted(let cluster):
            print.mix(4)
            mix(cluster, into: &print)
        case .requesting(let attempt):
            print.mix(5)
            mix(attempt, into: &print)
        case .starting(let cluster, let role):
            print.mix(6)
            mix(cluster, into: &print)
            print.mix(UInt64(role.rawValue))
        case .restarting(let cluster, let role):
            print.mix(7)
            mix(cluster, into: &print)
            print.mix(UInt64(role.rawValue))
        case .running(let cluster, let role):
            print.mix(8)
            mix(cluster, into: &print)
            print.mix(UInt64(role.rawValue))
        case .paused(let cluster, let role, let kind):
            mix(cluster, into: &print)
            print.mix(UInt64(role.rawValue))
            print.mix(kind.rawValue)
        case .archivingData(let generation, let grounds):
            print.mix(9)
            print.mix(UInt64(generation))
            print.mix(grounds.reason)
        case .alarmed(let reason):
            print.mix(10)
            print.mix(reason)
        case .leaving(let departure):
            print.mix(11)
            mix(departure.cluster, into: &print)
            print.mix(departure.nonce)
            print.mix(departure.target?.bytes.bytes ?? [])
            for node in departure.tried { print.mix(node) }
            print.mix(departure.sendAt)
            print.mix(departure.giveUpAt)
            print.mix(departure.isRemoved)
            print.mix(departure.rejoinGrounds?.reason ?? "")
        case .retired: print.mix(12)
        case .revoked: print.mix(13)
        }
    }

    private func mix(_ cluster: ClusterIdentity, into print: inout Fingerprint) {
        print.mix(UInt64(cluster.generation))
        print.mix(cluster.caHash.bytes)
    }

    private func mix(_ attempt: JoinAttempt, into print: inout Fingerprint) {
        mix(attempt.cluster, into: &print)
        print.mix(attempt.identity?.name ?? "")
        print.mix(attempt.identity?.ipv4.bytes ?? [])
        print.mix(attempt.signingRequest ?? [])
        print.mix(attempt.target?.bytes.bytes ?? [])
        for node in attempt.tried { print.mix(node) }
        print.mix(attempt.nonce)
        print.mix(attempt.replaces)
        print.mix(UInt64(attempt.quickRetries))
        print.mix(attempt.sendAt)
        print.mix(attempt.giveUpAt)
        print.mix(UInt64(attempt.role?.rawValue ?? 0))
        for part in attempt.parts { print.mix(part ?? []) }
        print.mix(attempt.answer.text)
    }
}

extension AdmissionQueue {
    fileprivate func fingerprint(into print: inout Fingerprint) {
        for admission in queue {
            print.mix(admission.joiner.node)
            print.mix(admission.nonce)
            print.mix(admission.request)
            print.mix(admission.replaces)
        }
        for leaver in pendingRemovals {
            print.mix(leaver.identity.node)
            print.mix(leaver.nonce)
        }
        removals.fingerprint(into: &print)
        let nonce: [UInt8] =
            if case .revocation(_, let nonce) = handover?.cause { nonce } else { [] }
        print.mix(nonce)
        handovers.fingerprint(into: &print)
        for visit in requestHistories + completedRemovals {
            print.mix(visit.joiner)
            for nonce in visit.nonces { print.mix(nonce) }
        }
        for grant in grants {
            print.mix(grant.joiner)
            print.mix(grant.nonce)
            print.mix(grant.expires)
        }
    }
}

extension ObservedDatastore {
    fileprivate func fingerprint(into print: inout Fingerprint) {
        print.mix(probeAt)
        print.mix(changedAt)
        print.mix(lastResponseAt)
        print.mix(failures)
        print.mix(last?.isHealthy ?? false)
        for member in last?.members ?? [] {
            print.mix(member.id)
            print.mix(member.name)
            print.mix(member.isStarted)
            print.mix(member.isLearner)
        }
        for agent in last?.agents ?? [] { print.mix(agent.node) }
        for member in incomplete {
            print.mix(member.id)
            print.mix(member.since)
            print.mix(member.isStarted)
        }
    }
}

extension HostCommand {
    /// A per-case number that is stable across processes.
    fileprivate var ordinal: Int {
        switch self {
        case .inspect: 0
        case .found: 1
        case .extendDeadline: 2
        case .release: 3
        case .stop: 4
        case .setAside: 5
        case .makeRequest: 6
        case .admit: 7
        case .startJoined: 8
        case .startAgent: 9
        case .restartExisting: 10
        case .probe: 11
        case .evict: 12
        case .expel: 13
        case .retire: 14
        case .moveLeader: 15
        case .shareSecret: 16
        case .acceptSecret: 17
        case .adopt: 18
        case .step: 19
        }
    }
}

extension Fingerprint {
    /// Mixes each owner and its fact, ascending by owner.
    fileprivate mutating func mix<Fact>(_ facts: [NodeID: Fact], _ bytes: (Fact) -> [UInt8]) {
        for (owner, fact) in facts.sorted(by: { $0.key < $1.key }) {
            mix(owner)
            mix(bytes(fact))
        }
    }
}
