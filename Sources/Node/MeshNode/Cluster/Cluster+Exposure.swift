import AdminLog
import ClusterModel
import Ledger
import MeshBase

/// The machines that have ever been servers, and so hold the datastore's keys. Servers publish it,
/// because a stolen machine can deny its own past.
///
///     size    field
///     1 + n   the name of the datastore's kind
///     32      each: a node ID, oldest first
private struct ServerHistory: Equatable {
    static let key = "servers"
    /// As many as fit a ledger value.
    static let limit = 120

    var datastore: String
    var nodes: [NodeID] = []

    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(shortText: datastore)
        for node in nodes.suffix(Self.limit) { writer.write(node) }
        return writer.bytes
    }
}

extension ServerHistory {
    fileprivate init?(_ entry: LedgerEntry) {
        var reader = ByteReader(entry.value)
        guard entry.key == Self.key, let name = try? reader.readShortText() else { return nil }
        datastore = name
        while let node = try? reader.readNodeID() { nodes.append(node) }
    }
}

/// Whether hosts outside the mesh may reach the cluster's own ports.
package enum ClusterPortMode: String, Hashable, Sendable {
    case auto, open, closed
}

/// Which machines were given the datastore's secrets, and what keeps them out once they are revoked.
extension Cluster {
    /// The name of the datastore's kind, also on a machine outside the cluster.
    package func datastoreName(_ records: Records) -> String? {
        guard kind == .none else { return kind.name }
        return serverHistories(records).first?.datastore
    }

    /// The value of `--cluster` for another machine of this cluster.
    func datastoreOption(_ records: Records) -> String {
        guard kind != .none else { return datastoreName(records) ?? "DATASTORE" }
        return kind.choice + (kind.path.map { ":\($0)" } ?? "")
    }

    /// The highest role that each machine has ever had in the datastore.
    package func grantedRoles(_ records: Records) -> [NodeID: DatastoreRole] {
        let view = coordinator.view
        var roles: [NodeID: DatastoreRole] = [:]
        for agent in view.agents { roles[agent.node] = .agent }
        for entry in records.entries(bucket: LedgerBucket.cluster)
        where entry.key == ClusterFactKey.role {
            // An agent empties its fact when it leaves.
            roles[entry.owner] = (try? RoleFact(decoding: entry.value))?.role ?? .agent
        }
        for node in serverHistories(records).flatMap(\.nodes) + view.members.compactMap(\.node) {
            roles[node] = .server
        }
        return roles
    }

    /// - Parameter servesLAN: whether the operator configured the datastore for clients on the LAN.
    package func closesPorts(_ mode: ClusterPortMode, servesLAN: Bool, _ trust: Trust) -> Bool {
        let log = trust.rules.state
        return switch mode {
        case .closed: true
        case .open: !log.openExposures.isEmpty
        case .auto: !log.exposures.isEmpty || coordinator.closesPortsByDefault && !servesLAN
        }
    }

    /// Adds the current servers, and those that they know of, to this server's history.
    func recordServers(_ records: Records, _ context: inout StepContext) {
        let servers = coordinator.view.members.compactMap(\.node)
        let entries = records.entries(bucket: LedgerBucket.cluster)
        let former = entries.filter { $0.owner == node }.compactMap(ServerHistory.init).first
        let reported = entries.filter { servers.contains($0.owner) }.compactMap(ServerHistory.init)
        var seen: Set<NodeID> = []
        // Another server's list must not displace what this one has recorded.
        let own = ((former?.nodes ?? []) + servers).filter { seen.insert($0).inserted }
        // The servers of a cluster that was rebuilt are listed nowhere else once they are forgotten.
        let earlier = entries.filter { $0.key == ServerHistory.key }.map(\.owner)
        let history = ServerHistory(
            datastore: kind.name,
            nodes: (earlier + reported.flatMap(\.nodes)).filter { seen.insert($0).inserted } + own)
        guard history != former else { return }
        context.publishFact(ServerHistory.key, history.encoded)
    }

    private func serverHistories(_ records: Records) -> [ServerHistory] {
        records.entries(bucket: LedgerBucket.cluster).compactMap(ServerHistory.init)
    }
}
