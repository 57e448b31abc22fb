import Bootstrap
import ClusterModel
import Ledger
import MeshBase

/// Works out which histories the mesh has, and which servers hold each. What other machines publish
/// is unverified, and only names the histories.
struct HistorySurvey {
    private let cluster: Cluster
    private let members: [NodeID: Member]
    private let records: Records
    private let now: WallTime

    /// Any member can publish an entry, and each is compared with every branch.
    private static let branchLimit: Int = 8

    private var bootstrapping: BootstrapElection { cluster.bootstrapping }

    init(_ cluster: Cluster, members: [NodeID: Member], _ records: Records, at now: WallTime) {
        self.cluster = cluster
        self.members = members
        self.records = records
        self.now = now
    }

    /// This node's history, and then every other one that awaits the operator's choice.
    var all: (own: KnownCluster, rivals: [KnownCluster]) {
        let own = histories(of: cluster.bootstrap)
        return (own[0], own.dropFirst() + rivalBootstraps.flatMap(histories))
    }

    /// The history of each server of a bootstrap, unless the owner has discarded it.
    func facts(of bootstrap: KnownCluster) -> [NodeID: HistoryFact] {
        cluster.histories.facts.filter { server, fact in
            publishesHistory(server) && fact.generation == bootstrap.id.generation
                && fact.founder == bootstrap.founder
                && bootstrapping.supersession?.discards(fact.history, of: bootstrap, on: server)
                    != true
        }
    }

    /// The servers of a bootstrap that have published only their role so far.
    func otherServers(of bootstrap: KnownCluster) -> [NodeID] {
        let published = cluster.histories
        return cluster.coordinator.roleFacts.filter { server, fact in
            let isPublished =
                published.facts[server] != nil || published.withoutData.contains(server)
            return fact.role == .server && fact.isOf(bootstrap)
                && (server == cluster.node || members[server] != nil)
                && !(isPublished && publishesHistory(server))
        }.map(\.key)
    }

    /// The entry of a machine whose facts have not arrived may be from before an upgrade.
    private func publishesHistory(_ server: NodeID) -> Bool {
        server == cluster.node
            || members[server]?.facts.areKnown == true
    }

    /// The main history comes first. One that a restore has left behind counts only if a server has
    /// returned with it, and keeps it.
    private func histories(of bootstrap: KnownCluster) -> [KnownCluster] {
        let facts = facts(of: bootstrap)
        let known = Dictionary(grouping: facts, by: \.value.history.mark)
            .flatMap { branches(of: bootstrap, $1.map { ($0.key, $0.value.history) }) }
            .map { describe($0, $0.servers, facts) }
            .sorted { $0.rank > $1.rank }
        let main = known.first { $0.servers.contains(cluster.node) } ?? known.first ?? bootstrap
        let kept = facts.values.filter(\.isKept).map(\.history.mark)
        let others = known.filter { other in
            guard other.mark != main.mark else { return other != main }
            return kept.contains { $0 == other.mark || $0.isChallenged(by: other.mark) }
        }
        return [describe(main, main.servers + otherServers(of: bootstrap), facts)] + others
    }

    /// Splits the copies of one mark where a server has returned from a disk image and gone on from there.
    /// A copy that contradicts neither branch is part of both.
    private func branches(
        of bootstrap: KnownCluster, _ copies: [(server: NodeID, data: LocalHistory)]
    ) -> [KnownCluster] {
        var tips: [LocalHistory] = []
        let sorted = copies.sorted { left, right in
            let (a, b) = (
                left.data.starts.last?.revision ?? 0, right.data.starts.last?.revision ?? 0
            )
            return (a, left.data.position, left.server) > (b, right.data.position, right.server)
        }
        for (_, data) in sorted
        where tips.count < Self.branchLimit && tips.allSatisfy(data.diverges) {
            tips.append(data)
        }
        return tips.map { tip in
            var branch = bootstrap.history(tip)
            for (server, data) in copies where !data.diverges(from: tip) {
                branch.servers.append(server)
                branch.lastStarts[server] = data.starts.last?.id
            }
            let shared = tips.filter { $0 != tip }.flatMap(\.starts)
            if tips.count > 1 {
                branch.branch = (tip.starts.first { !shared.contains($0) } ?? tip.starts.last)?.id
            }
            return branch
        }
    }

    private func describe(
        _ history: KnownCluster, _ servers: [NodeID], _ facts: [NodeID: HistoryFact]
    )
        -> KnownCluster
    {
        var result = history
        result.servers = servers.sorted()
        result.onlineServers = result.servers.filter { cluster.isOnline($0, among: members) }
        result.hasQuorum = result.onlineServers.contains { server in
            guard server != cluster.node else { return cluster.coordinator.isReadyServer }
            return cluster.coordinator.roleFacts[server].map { $0.isReady && $0.isOf(history) }
                == true
        }
        // A report of a quorum can predate a failure, so it holds only if most servers remain.
        if servers.contains(where: cluster.rollCall.unresponsive.contains),
            !Majority(result.onlineServers.count, of: servers.count).isMet
        {
            result.hasQuorum = false
        }
        let latest = servers.compactMap { facts[$0]?.history }.max { $0.revision < $1.revision }
        guard let latest, latest.revision > 0 else { return result }
        let seconds = UInt64(clamping: now.seconds)
        result.revision = latest.revision
        result.secondsSinceLastWrite = seconds - min(seconds, latest.lastWriteUnixSeconds)
        return result
    }

    private var rivalBootstraps: [KnownCluster] {
        let (own, objecting) = (bootstrapping.bootstrapID, bootstrapping.objectingServers)
        guard bootstrapping.hasContradiction || !objecting.isEmpty else { return [] }
        var ids = bootstrapping.unfollowedOrders
        for (_, id) in objecting.sorted(by: { $0.key < $1.key })
        where id != own && !ids.contains(id) {
            ids.append(id)
        }
        var rivals = ids.map { KnownCluster(id: $0, founder: $0.founder) }
        for (generation, founder, caHash) in publishedClusters
        where generation != own.generation || founder != bootstrapping.owner {
            let reset = BootstrapID(generation: generation, founder: nil)
            let elected = BootstrapID(generation: generation, founder: founder)
            let id = !ids.contains(elected) && (ids + [own]).contains(reset) ? reset : elected
            guard bootstrapping.supersession?.discards(id) != true else { continue }
            let found = KnownCluster(id: id, founder: founder, caHash: caHash)
            if let index = rivals.firstIndex(where: {
                $0.id == id && $0.founder ?? founder == founder
            }) {
                if rivals[index].caHash == nil { rivals[index] = found }
            } else if generation >= own.generation || !bootstrapping.beganByOrder {
                rivals.append(found)
            }
        }
        return rivals
    }

    /// The founder of each cluster that some member has published a `ready` certificate for, and of
    /// each claim to this node's generation.
    private var publishedClusters: [(generation: UInt32, founder: NodeID, caHash: Bytes32?)] {
        records.ledger.entries(bucket: LedgerBucket.cluster).compactMap { entry in
            guard Cluster.isDecision(entry),
                let statement = (try? DecisionCertificate(decoding: entry.value))?.statement
            else { return nil }
            let generation = statement.generation
            switch statement.value {
            case .outcome(.ready(let owner, let caHash, _)): return (generation, owner, caHash)
            case .claim(let claim) where generation == bootstrapping.generation:
                return (generation, claim.owner, nil)
            case .claim, .outcome(.abandoned): return nil
            }
        }
    }
}

extension KnownCluster {
    fileprivate var rank: (Int, UInt32, NodeID, Int, UInt64) {
        (hasQuorum ? 1 : 0, mark.number, mark.restorer, servers.count, branch ?? 0)
    }
}

extension RoleFact {
    fileprivate func isOf(_ bootstrap: KnownCluster) -> Bool {
        cluster.generation == bootstrap.id.generation && cluster.caHash == bootstrap.caHash
    }
}
