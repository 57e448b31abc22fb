import Bootstrap
import ClusterModel
import MeshBase

/// The commands with which an operator chooses between histories.
struct HistoryAdvice {
    private let own: KnownCluster
    private let rivals: [KnownCluster]
    private let node: NodeID
    private let names: [NodeID: String]

    init(_ node: Node, own: KnownCluster, rivals: [KnownCluster]) {
        self.own = own
        self.rivals = rivals
        self.node = node.id
        names = node.hostnames
    }

    /// Describes the rivals of a cluster that works.
    var text: String {
        let others = rivals.map { "\($0.name), \(whereabouts(of: $0))" }.joined(separator: "; ")
        return "the cluster works, but another history keeps its data (\(others))"
    }

    /// One step for each choice. The histories that have a quorum come first.
    var remedy: Remedy {
        let certified = ([own] + rivals).filter { $0.caHash != nil }
        return (certified.filter(\.hasQuorum) + certified.filter { !$0.hasQuorum })
            .reduce(Remedy()) { remedy, history in
                let side = history == own ? "this machine's history" : "the history"
                return remedy.or(
                    .run(.clusterKeep(history: history.name), on: .admin),
                    "if you want \(side) \(whereabouts(of: history))"
                ).or(rejoining(history))
            }
    }

    /// `cluster rejoin` needs no key, but gives up only data that has no quorum, for a later order or
    /// a history of the same bootstrap.
    private func rejoining(_ kept: KnownCluster) -> Remedy {
        let others = ([own] + rivals).filter { $0 != kept }
        let servers = others.flatMap(\.servers)
        guard kept.hasQuorum, let first = servers.first,
            others.allSatisfy({ other in
                !other.hasQuorum && other.onlineServers == other.servers
                    && (other.id.generation < kept.id.generation
                        || other.sharesBootstrap(with: kept))
            })
        else { return Remedy() }
        return servers.dropFirst().reduce(
            Remedy(rejoin(on: first), "if you want the history that has a quorum and lack the key")
        ) { $0.then(rejoin(on: $1)) }
    }

    private func rejoin(on server: NodeID) -> Remedy.Action {
        let machine = Remedy.Machine(server, name: name(of: server))
        return .run(.clusterRejoin, on: server == node ? .thisMachine : .machine(machine))
    }

    private func whereabouts(of history: KnownCluster) -> String { history.whereabouts(name(of:)) }

    private func name(of server: NodeID) -> String { names[server] ?? server.short }
}
