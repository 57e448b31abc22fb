import Bootstrap
import ClusterModel
import Cryptography
import MeshBase

/// A history of a cluster, or an order for one, that a node knows of. See
/// docs/development/protocols/histories.md.
package struct KnownCluster: Hashable, Sendable {
    package let id: BootstrapID
    /// `nil` while a reset has not elected one.
    package var founder: NodeID?
    /// `nil` unless this node has seen the cluster's certificate.
    package var caHash: Bytes32?
    package var mark: RestoreMark = .original
    /// The start that tells it from another history with the same mark; `nil` if there is none.
    package var branch: UInt64?
    /// The IDs of its latest starts, oldest first, and the last one that each server has published.
    package var starts: [UInt64] = []
    package var lastStarts: [NodeID: UInt64] = [:]
    /// The machines that have its data, sorted.
    package var servers: [NodeID] = []
    package var onlineServers: [NodeID] = []
    /// Whether an online server reports a quorum.
    package var hasQuorum: Bool = false
    /// The highest etcd revision that a server reports. Servers report it only beside a rival.
    package var revision: UInt64?
    package var secondsSinceLastWrite: UInt64?

    package init(id: BootstrapID, founder: NodeID?, caHash: Bytes32? = nil) {
        self.id = id
        self.founder = founder
        self.caHash = caHash
    }

    /// One of its servers, preferably one that is online.
    package var server: NodeID? { onlineServers.first ?? servers.first ?? founder }

    /// The history's ID as the operator reads and types it.
    package var name: String { digest(start: branch).bytes.prefix(4).hex }

    /// Lists this history in a ``Supersession``, with all of its branches or only with those that have
    /// `start`. ``id`` lists every history of the bootstrap.
    package func historyID(after start: UInt64? = nil) -> BootstrapID {
        BootstrapID(generation: id.generation, founder: NodeID(digest(start: start)))
    }

    /// Lists only the data that `server` has of this history, and only until its next start.
    package func copyID(on server: NodeID) -> BootstrapID {
        BootstrapID(
            generation: id.generation, founder: NodeID(digest(server, start: lastStarts[server])))
    }

    /// Lists this history as its servers have published it. A branch that no node has met yet, and the
    /// branches among `others`, are not listed.
    package func listing(besides others: [KnownCluster]) -> [BootstrapID] {
        guard let last = starts.last, branch != nil || lastStarts.count == servers.count else {
            return [historyID()]
        }
        let siblings = others.filter { $0 != self && sharesBootstrap(with: $0) && $0.mark == mark }
        let copies = servers.filter { server in !siblings.contains { $0.servers.contains(server) } }
            .map(copyID)
        return siblings.contains { $0.starts.contains(last) }
            ? copies : [historyID(after: last)] + copies
    }

    /// Every ID that lists the data of this history on `server`.
    package func names(on server: NodeID) -> [BootstrapID] {
        [historyID(), history(LocalHistory(mark: mark)).copyID(on: server), copyID(on: server)]
            + starts.map(historyID)
    }

    /// Whether an in-place restore or a disk image is all that separates the two.
    package func sharesBootstrap(with other: KnownCluster) -> Bool {
        id == other.id && founder == other.founder
    }

    /// Whether no machine could tell which of the two bootstraps its data belongs to.
    package func isIndistinguishable(from other: KnownCluster) -> Bool {
        !sharesBootstrap(with: other) && id.generation == other.id.generation
            && caHash == other.caHash
    }

    /// The history of the same bootstrap to which `data` belongs.
    package func history(_ data: LocalHistory, on server: NodeID? = nil) -> KnownCluster {
        var other = KnownCluster(id: id, founder: founder, caHash: caHash)
        other.mark = data.mark
        other.starts = data.starts.map(\.id)
        if let server { other.lastStarts[server] = data.starts.last?.id }
        return other
    }

    /// A phrase such as `on alpha and beta, with a quorum`.
    package func whereabouts(_ name: (NodeID) -> String) -> String {
        let machines = servers.map { server in
            Remedy.Machine(
                server, name: name(server) + (onlineServers.contains(server) ? "" : " (offline)"))
        }
        guard !machines.isEmpty else { return "with no known server" }
        return "on \(machines.sorted { $0.name < $1.name }.names(joinedBy: "and")), "
            + (hasQuorum ? "with a quorum" : "without a quorum")
    }

    private func digest(_ server: NodeID? = nil, start: UInt64?) -> Bytes32 {
        var writer = ByteWriter()
        writer.write(shortText: "edgevpn-swift history v1")
        writer.write(id.generation)
        writer.write(founder ?? NodeID(.zero))
        mark.encode(into: &writer)
        if let server { writer.write(server) }
        if let start { writer.write(start) }
        return sha256(writer.bytes)
    }
}

extension Supersession {
    /// Whether the owner has chosen another history over the data on `server`.
    package func discards(_ data: LocalHistory, of bootstrap: KnownCluster, on server: NodeID)
        -> Bool
    {
        let history = bootstrap.history(data, on: server)
        // A choice that has not seen the report was not about this data, whose mark is unknown.
        return data.isAssumed
            ? discards(history.copyID(on: server))
            : history.names(on: server).contains(where: discards)
    }
}
