import Bootstrap
import ClusterControl
import ClusterModel
import Ledger
import MeshBase

extension Cluster {
    /// This node's cluster, or the bootstrap that it follows.
    var bootstrap: KnownCluster {
        KnownCluster(
            id: bootstrapping.bootstrapID,
            founder: bootstrapping.owner ?? bootstrapping.appointment?.node,
            caHash: bootstrapping.readyCAHash)
    }

    /// Whether a survey of the histories could find a rival.
    fileprivate var mayHaveRivals: Bool {
        histories.facts.values.contains(where: \.isKept) || !bootstrapping.objectingServers.isEmpty
            || bootstrapping.hasContradiction || !histories.branching.isEmpty
    }
}

/// Publishes the history of this machine's data, and tells the bootstrap what is at stake.
extension Node {
    /// This node's history, and every other one that awaits the operator's choice.
    package var knownClusters: (own: KnownCluster, rivals: [KnownCluster]) { survey.all }

    /// The same for a node that only needs to know of a problem, which is cheaper.
    var contestedClusters: (own: KnownCluster, rivals: [KnownCluster])? {
        guard cluster.mayHaveRivals else { return nil }
        let all = knownClusters
        return all.rivals.isEmpty ? nil : all
    }

    private var survey: HistorySurvey {
        HistorySurvey(cluster, members: members, records, at: context.now.wall)
    }

    mutating func updateHistories() {
        let (data, contested) = (localData, contestedClusters)
        var served: ClusterIdentity?
        if case .server(let identity) = cluster.coordinator.data { served = identity }
        cluster.maintenance.restore?.update(
            HistoryWatch.Situation(
                cluster: served, isReady: cluster.coordinator.isReadyServer,
                hasRivals: contested != nil, lastStart: cluster.coordinator.lastStart))
        publishHistory(of: data, withProgress: contested != nil)

        let evidence = rosterEvidence(contested)
        if evidence != cluster.coordinator.evidence {
            cluster.stepCoordinator(.evidence(evidence), &context)
        }
        let isSplit = evidence.split != .none
        if isSplit != cluster.bootstrapping.isSplit {
            cluster.stepBootstrap(.split(isSplit), &context)
        }
        guard cluster.bootstrapping.hasHeldOrders, let stake = stake(with: data),
            stake != cluster.bootstrapping.stake
        else { return }
        cluster.stepBootstrap(.stake(stake), &context)
    }

    private func rosterEvidence(_ contested: (own: KnownCluster, rivals: [KnownCluster])?)
        -> RosterEvidence
    {
        var evidence = RosterEvidence()
        evidence.unresponsive = cluster.rollCall.unresponsive
        guard let (own, rivals) = contested else { return evidence }
        evidence.inOtherHistory = Set(rivals.flatMap(\.servers)).subtracting(own.servers + [id])
        // A rival without a quorum serves no client, so it does not disturb a working cluster.
        if !own.hasQuorum {
            evidence.split = .withoutOwnQuorum
        } else if rivals.contains(where: \.hasQuorum) {
            evidence.split = .withTwoQuorums
        }
        return evidence
    }

    /// What this machine has on its disk. If the host does not report that, as without `--cluster`,
    /// it follows from the role that the machine last published.
    private var localData: ClusterData {
        let reported = cluster.coordinator.data
        guard reported == .unknown else { return reported }
        guard let fact = cluster.coordinator.roleFacts[id] else {
            return configuration.hasClusterData && cluster.runsDatastore ? .unknown : .none
        }
        guard configuration.hasClusterData, !cluster.histories.withoutData.contains(id) else {
            return cluster.runsDatastore && cluster.histories.facts[id] != nil ? .unknown : .none
        }
        return fact.role == .server ? .server(fact.cluster) : .agent
    }

    private mutating func publishHistory(of data: ClusterData, withProgress: Bool) {
        guard let value = historyEntry(of: data, withProgress: withProgress) else { return }
        let published = cluster.histories
        let isCurrent =
            value.isEmpty
            ? published.withoutData.contains(id) : published.facts[id]?.encoded == value
        if !isCurrent { context.publishFact(HistoryFact.key, value) }
    }

    /// - Returns: `nil` to leave the entry as it is.
    private func historyEntry(of data: ClusterData, withProgress: Bool) -> [UInt8]? {
        let (bootstrapping, watch) = (cluster.bootstrapping, cluster.maintenance.restore?.watch)
        guard case .server(let identity) = data else {
            let wasServer =
                cluster.histories.facts[id] != nil
                || cluster.coordinator.roleFacts[id]?.role == .server
            return data != .unknown && wasServer ? [] : nil
        }
        let hasOneHistory = cluster.runsDatastore && !cluster.kind.isRestorable
        guard let founder = bootstrapping.owner, bootstrapping.readyCAHash == identity.caHash,
            bootstrapping.generation == identity.generation,
            let stored = hasOneHistory ? LocalHistory(mark: .original) : watch?.history
        else { return nil }
        func fact(_ history: LocalHistory) -> HistoryFact {
            HistoryFact(
                generation: identity.generation, founder: founder, history: history,
                isKept: watch?.isKept ?? false)
        }
        // The revision changes with every write, so it is published only if it shows something.
        if withProgress || cluster.histories.contradicts(fact(stored), of: id) {
            return fact(stored).encoded
        }
        var brief = LocalHistory(mark: stored.mark)
        brief.starts = stored.starts
        return fact(brief).encoded
    }

    /// - Returns: `nil` until the disk has been inspected.
    private func stake(with data: ClusterData) -> ClusterStake? {
        switch data {
        case .unknown: return nil
        case .server(let identity):
            let history = survey.facts(of: cluster.bootstrap)[id].map {
                cluster.bootstrap.history($0.history, on: id)
            }
            return .data(
                generation: identity.generation,
                names: history?.names(on: id) ?? [],
                hasQuorum: cluster.coordinator.isReadyServer)
        case .agent, .none:
            return awaitsServers ? .awaitingServers : data == .agent ? .agent : ClusterStake.none
        }
    }

    /// Whether an online server has neither objected nor followed an order. A member that has not
    /// been discovered yet counts as online.
    private var awaitsServers: Bool {
        let (bootstrap, objecting) = (cluster.bootstrap, cluster.bootstrapping.objectingServers)
        let servers = Array(survey.facts(of: bootstrap).keys) + survey.otherServers(of: bootstrap)
        let undecided = servers.filter { server in
            guard let member = members[server], objecting[server] == nil else { return false }
            return member.isPresent
                || member.state == .unknown
                    && context.now.boot - member.lastPresent <= Cluster.discoveryTimeout
        }
        guard !undecided.isEmpty else { return false }
        let gone = cluster.followersOfLaterOrders(in: records.entries(bucket: LedgerBucket.cluster))
        return !gone.isSuperset(of: undecided)
    }

    /// Whether `cluster rejoin` makes this server follow a held order. Data that has a quorum is
    /// given up only for a command that names its history.
    var mayFollowHeldOrder: Bool {
        guard cluster.bootstrapping.objectingServers[id] != nil,
            let (own, rivals) = contestedClusters
        else { return false }
        let order = cluster.bootstrapping.unfollowedOrders.first
        return !own.hasQuorum && rivals.contains { $0.id == order && $0.hasQuorum }
    }

    /// Starts to replace this machine's data with a copy from the servers that have a quorum.
    package mutating func rejoinCluster() throws(Obstacle) {
        guard mayFollowHeldOrder else { return try cluster.rejoin(&context) }
        context.log(
            .warning, "an operator ran `cluster rejoin`, so this server gives up its history")
        cluster.stepBootstrap(.operatorFollow, &context)
    }
}
