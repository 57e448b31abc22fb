import ClusterHost
import ClusterModel
import MeshBase
import Testing

@Suite("The key that names an etcd's history") struct HistoryKeyTests {
    private func key(generation: UInt32 = 1, restore: UInt32) -> HistoryKey {
        HistoryKey(
            cluster: ClusterIdentity(generation: generation, caHash: .zero),
            mark: RestoreMark(number: restore, restorer: testNode(1)))
    }

    @Test("A new member adopts the stored key, and a restore or a rebuild replaces it")
    func merging() {
        #expect(key(restore: 0).merged(with: key(restore: 2)) == key(restore: 2))
        #expect(key(restore: 3).merged(with: key(restore: 2)) == key(restore: 3))
        let rebuilt = key(generation: 5_000, restore: 0)
        #expect(rebuilt.merged(with: key(restore: 2)) == rebuilt)
    }

    @Test("The value round-trips, and any other text is no key")
    func parsing() {
        #expect(HistoryKey(key(restore: 2).value) == key(restore: 2))
        for text in [nil, "", "1 2 3 4", "-1"] { #expect(HistoryKey(text) == nil) }
    }
}
