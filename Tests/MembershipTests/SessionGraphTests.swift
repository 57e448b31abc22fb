import Cryptography
import Membership
import MeshBase
import Testing

@Test("Both ring neighbor functions agree for every pair of members", arguments: 2...12)
func neighboursOnTheRing(members: Int) {
    var random = SeededGenerator(seed: UInt64(members))
    let ids = (0..<members).map { _ in NodeID(random.bytes32()) }.sorted()
    for own in ids {
        let ring = ids.filter { $0 != own }
        let neighbours = SessionGraph.ringNeighbors(of: own, in: ring)
        for other in ring {
            #expect(
                SessionGraph.areRingNeighbors(own, other, among: ring)
                    == neighbours.contains(other))
        }
    }
}
