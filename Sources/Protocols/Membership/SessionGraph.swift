import Cryptography
import MeshBase

/// Selects the members of a large mesh that keep permanent sessions, so that updates reach every
/// node in a few hops and no node has many sessions.
///
/// Each node links to two neighbors on either side of the ID ring, which keeps the graph connected,
/// and to about eight others selected by a hash that both ends compute. A new member does not
/// change the other pairs' hashes, so sessions do not churn. A ring alone would take hundreds of
/// hops.
package enum SessionGraph {
    /// Meshes up to this size are fully connected.
    package static let fullMeshLimit = 9
    /// Neighbors on each side of the ring.
    package static let ringNeighborsPerSide = 2
    /// The expected number of hash-selected links: four to eight between two powers of two.
    private static let expectedLinks: UInt64 = 8

    /// Whether the hash links two members. `members` is the mesh size, including both.
    package static func areLinkedByHash(_ first: NodeID, _ second: NodeID, members: Int) -> Bool {
        var writer = ByteWriter(capacity: 96)
        writer.write(shortText: "edgevpn-swift session lot")
        writer.write(min(first, second))
        writer.write(max(first, second))
        // Round up to a power of two, so that links change only when the mesh doubles.
        var size: UInt64 = 1
        while size < UInt64(max(1, members)) { size *= 2 }
        guard size > expectedLinks else { return true }
        return sha256(writer.bytes).prefix64 < UInt64.max / size * expectedLinks
    }

    /// Returns the ring neighbors of `node`. `ring` must be sorted and must not contain `node`.
    package static func ringNeighbors(of node: NodeID, in ring: [NodeID]) -> Set<NodeID> {
        guard ring.count > 2 * ringNeighborsPerSide else { return Set(ring) }
        let start = ring.firstIndex { $0 > node } ?? 0
        return Set(
            (-ringNeighborsPerSide..<ringNeighborsPerSide).map {
                ring[(start + $0 + ring.count) % ring.count]
            })
    }
}
