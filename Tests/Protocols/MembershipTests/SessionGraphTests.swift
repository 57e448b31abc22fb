import Cryptography
import Membership
import MeshBase
import Testing

@Test("Ring neighbors select each other, two on each side", arguments: 2...12)
func neighboursOnTheRing(members: Int) {
    var random = SeededGenerator(seed: UInt64(members))
    let ids = (0..<members).map { _ in NodeID(random.bytes32()) }.sorted()
    for (index, own) in ids.enumerated() {
        let expected = Set([-2, -1, 1, 2].map { ids[(index + $0 + members) % members] })
        let neighbors = SessionGraph.ringNeighbors(of: own, in: ids.filter { $0 != own })
        #expect(neighbors == expected.subtracting([own]))
    }
}
