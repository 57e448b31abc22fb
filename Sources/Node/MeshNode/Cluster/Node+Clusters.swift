import Consensus
import Ledger
import MeshBase

/// A cluster, or an order for one, that a node knows of.
package struct KnownCluster: Hashable, Sendable {
    package let id: BootstrapID
    /// `nil` while a reset has not elected one.
    package var founder: NodeID?
    /// `nil` unless this node has seen the cluster's certificate.
    package var caHash: Bytes32?
    /// One of its servers, preferably one that is online.
    package var server: NodeID?

    package init(id: BootstrapID, founder: NodeID?, caHash: Bytes32? = nil, server: NodeID? = nil) {
        self.id = id
        self.founder = founder
        self.caHash = caHash
        self.server = server
    }
}

extension Node {
    /// The other sides of a split brain. Their certificates are unverified, and only name them.
    var rivalClusters: [KnownCluster] {
        let founding = cluster.founding
        guard founding.view.hasSplitBrain else { return [] }
        let (own, objecting) = (founding.bootstrapID, founding.objectingServers)
        var ids = founding.unfollowedOrders
        for (_, id) in objecting.sorted(by: { $0.key < $1.key })
        where id != own && !ids.contains(id) {
            ids.append(id)
        }
        var rivals = ids.map { KnownCluster(id: $0, founder: $0.founder) }
        for (generation, founder, caHash) in publishedClusters
        where generation != own.generation || founder != founding.owner {
            let reset = BootstrapID(generation: generation, founder: nil)
            let elected = BootstrapID(generation: generation, founder: founder)
            let id = !ids.contains(elected) && (ids + [own]).contains(reset) ? reset : elected
            guard founding.supersession?.discards(id) != true else { continue }
            let found = KnownCluster(id: id, founder: founder, caHash: caHash)
            if let index = rivals.firstIndex(where: {
                $0.id == id && $0.founder ?? founder == founder
            }) {
                if rivals[index].caHash == nil { rivals[index] = found }
            } else if generation >= own.generation || !founding.beganByOrder {
                rivals.append(found)
            }
        }
        return rivals.map { rival in
            var rival = rival
            let servers = objecting.filter { $1 == rival.id }.keys.sorted()
            rival.server = servers.first { members[$0]?.isPresent == true } ?? rival.founder
            return rival
        }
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
            case .claim(let claim) where generation == cluster.founding.generation:
                return (generation, claim.owner, nil)
            case .claim, .outcome(.abandoned): return nil
            }
        }
    }
}
