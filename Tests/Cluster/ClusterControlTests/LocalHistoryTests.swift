import ClusterControl
import ClusterFixtures
import ClusterModel
import Cryptography
import MeshBase
import Testing

@Suite("The proof that one copy of the data descends from another")
struct LocalHistoryTests {
    /// A start's ID is its number of hundreds, and its revision the rest.
    private func history(_ starts: [UInt64], at revision: UInt64) -> LocalHistory {
        var history = LocalHistory(mark: .original)
        history.starts = starts.map { LocalHistory.Start(id: $0 / 100, revision: $0 % 100) }
        history.revision = revision
        return history
    }

    @Test(
        "Only a history that has passed through a server's starts and writes descends from it",
        arguments: [
            ([102, 210], 20, true, false),
            ([102, 210, 321], 30, true, false),
            // The oldest start was dropped.
            ([210, 321], 30, true, false),
            // It is only behind.
            ([102, 210], 15, false, false),
            ([102], 5, false, false),
            // It went on from an image before the second start, or before the last writes.
            ([102, 906], 50, false, true),
            ([102, 210, 915], 50, false, true),
            ([102, 910], 20, false, true),
            // A client has deleted the list.
            ([925], 30, false, false),
            ([], 30, false, false),
        ] as [([UInt64], UInt64, Bool, Bool)])
    func descent(starts: [UInt64], revision: UInt64, descends: Bool, diverges: Bool) {
        let (own, other) = (history([102, 210], at: 20), history(starts, at: revision))
        #expect(other.descends(from: own) == descends)
        #expect(other.diverges(from: own) == diverges && own.diverges(from: other) == diverges)
    }

    @Test("An assumed history contradicts no other")
    func assumedHistory() {
        #expect(!LocalHistory.assumed(id: 1).diverges(from: .assumed(id: 2)))
        #expect(!history([102], at: 5).diverges(from: .assumed(id: 2)))
    }

    @Test("Data without starts, or of another restore, has no descendant")
    func noProof() {
        var restored = history([102], at: 50)
        #expect(!restored.descends(from: history([], at: 1)))
        restored.mark.number = 1
        #expect(!restored.descends(from: history([102], at: 5)))
    }
}

@Suite("The log from which a restore starts")
struct NewestLogTests: HealthFixture {
    /// The restoring server's log ends at 10. `nil` is a server that is excluded.
    @Test(
        "A restore fails if a stopped server has a write that may have been acknowledged",
        arguments: [
            ([(9, 10), (9, 10)], false), ([(10, 11), (9, 10)], false),
            ([(10, 11), (10, 11)], true),
            ([(10, 11), nil], true), ([(11, 11), (9, 9)], true), ([(9, 10), nil], false),
        ] as [([(UInt64, UInt64)?], Bool)])
    func newerLog(others: [(UInt64, UInt64)?], fails: Bool) {
        let machines = others.indices.map {
            RestoreRun.Machine(node: Self.node($0), name: "n\($0)", isAlive: true)
        }
        var run = RestoreRun(number: 1, machines: machines, mustFinish: false, at: .zero)
        for (index, log) in others.enumerated() {
            var response = ClusterRestoreResponse(
                restorer: Self.node(9), number: 1, state: .stopped)
            response.log = log.map { LogPosition(committed: $0, last: $1) }
            run.answered(response, by: Self.node(index))
        }
        let problem = run.lossOfWrites(restoring: LogPosition(committed: 9, last: 10))
        #expect((problem != nil) == fails)
    }
}
