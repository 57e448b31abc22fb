import ClusterPlan
import Consensus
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
    package var name: String { digest().bytes.prefix(4).hex }

    /// Lists this history in a ``Supersession``. ``id`` lists every history of the bootstrap.
    package var historyID: BootstrapID {
        BootstrapID(generation: id.generation, founder: NodeID(digest()))
    }

    /// Lists only the data that `server` has of this history.
    package func copyID(on server: NodeID) -> BootstrapID {
        BootstrapID(generation: id.generation, founder: NodeID(digest(server)))
    }

    /// Whether an in-place restore is all that separates the two.
    package func sharesBootstrap(with other: KnownCluster) -> Bool {
        id == other.id && founder == other.founder
    }

    /// Whether no machine could tell which of the two bootstraps its data belongs to.
    package func isIndistinguishable(from other: KnownCluster) -> Bool {
        !sharesBootstrap(with: other) && id.generation == other.id.generation
            && caHash == other.caHash
    }

    /// The same bootstrap's history that `mark` identifies.
    func history(_ mark: RestoreMark) -> KnownCluster {
        var other = KnownCluster(id: id, founder: founder, caHash: caHash)
        other.mark = mark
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

    private func digest(_ server: NodeID? = nil) -> Bytes32 {
        var writer = ByteWriter()
        writer.write(shortText: "edgevpn-swift history v1")
        writer.write(id.generation)
        writer.write(founder ?? NodeID(.zero))
        mark.encode(into: &writer)
        if let server { writer.write(server) }
        return sha256(writer.bytes)
    }
}
