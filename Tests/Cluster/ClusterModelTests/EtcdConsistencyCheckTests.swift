import ClusterModel
import MeshBase
import Testing

@Suite("Comparing etcd's data between servers")
struct EtcdConsistencyCheckTests {
    private func hash(_ value: UInt64, revision: UInt64 = 9, compacted: UInt64 = 2) -> EtcdHash {
        EtcdHash(revision: revision, compactedRevision: compacted, value: value)
    }

    private func verdict(_ others: [EtcdHash], voters: Int = 3) -> EtcdConsistencyCheck.Verdict {
        EtcdConsistencyCheck.verdict(own: hash(1), others: others, voters: voters)
    }

    @Test("Every mismatch is reported, and only a majority decides which server is damaged")
    func verdicts() {
        #expect(verdict([hash(1)]) == .consistent)
        #expect(verdict([hash(2), hash(1)]) == .othersDiverge)
        #expect(verdict([hash(2), hash(2)]) == .divergent)
        #expect(verdict([hash(2)], voters: 2) == .undecided)
        #expect(verdict([]) == .unknown)
        #expect(verdict([hash(2), hash(3)]) == .undecided)
        #expect(verdict([hash(2), hash(2)], voters: 5) == .undecided)
        #expect(verdict([hash(2, revision: 10), hash(2, revision: 10)]) == .unknown)
        #expect(verdict([hash(2, compacted: 5), hash(2, compacted: 5)]) == .unknown)
    }

    @Test("A comparison is repeated with a growing delay until it succeeds, and then rarely")
    func schedule() {
        var check = EtcdConsistencyCheck()
        var times: [Int] = []
        for second in stride(from: 0, through: 50_000, by: 10) {
            let now: BootInstant = .zero + .seconds(second)
            guard check.isDue(at: now) else { continue }
            times.append(second)
            check.note(times.count < 3 ? .unknown : .consistent, at: now)
        }
        #expect(times == [10, 20, 40, 43_240])
    }
}
