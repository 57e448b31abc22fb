import ClusterModel
import MeshBase

/// The key in etcd that names its history, so that every member learns it with the data, whichever
/// release admitted that member. The first history of a mesh has no key.
package struct HistoryKey: Hashable, Sendable {
    static let name: String = "/edgevpn-swift/history"

    let cluster: ClusterIdentity
    package let mark: RestoreMark

    package init(cluster: ClusterIdentity, mark: RestoreMark) {
        self.cluster = cluster
        self.mark = mark
    }

    /// Returns `nil` for a missing or malformed value.
    package init?(_ value: String?) {
        let words = (value ?? "").split(separator: " ")
        guard words.count >= 4, let generation = UInt32(words[0]),
            let caHash = Bytes32(hex: words[1]), let number = UInt32(words[2]),
            let restorer = Bytes32(hex: words[3])
        else { return nil }
        cluster = ClusterIdentity(generation: generation, caHash: caHash)
        mark = RestoreMark(number: number, restorer: NodeID(restorer))
    }

    package var value: String {
        "\(cluster.generation) \(cluster.caHash) \(mark.number) \(mark.restorer)"
    }

    var isImplied: Bool { cluster.generation == 1 && mark == .original }

    /// The key that etcd must have. A snapshot or a backup brings the key of an earlier history.
    package func merged(with stored: HistoryKey?) -> HistoryKey {
        guard let stored, stored.cluster == cluster, stored.mark.number >= mark.number else {
            return self
        }
        return stored
    }
}
