import StateComparison
import Testing

@Suite("State snapshots")
struct StateSnapshotTests {
    private struct Peer {
        var attempts: Int?
    }

    private enum Phase {
        case idle, stopped
        case waiting(Peer)
    }

    private struct Machine {
        var peers: [String: Peer] = ["a": Peer(attempts: 1), "b": Peer()]
        var queue: [Peer] = [Peer()]
        var seen: Set<Int> = [1, 2]
        var phase: Phase = .idle
    }

    private func changes(_ change: (inout Machine) -> Void) -> [String] {
        var machine = Machine()
        let before = StateSnapshot(machine)
        change(&machine)
        return StateSnapshot(machine).changes(since: before)
    }

    @Test("A change at any depth is reported with its path")
    func reportsChanges() {
        #expect(changes { $0.peers["a"]?.attempts = 2 } == ["Machine.peers.a.attempts.some"])
        #expect(changes { $0.peers["b"] = nil } == ["Machine.peers"])
        #expect(changes { $0.queue[0].attempts = 0 } == ["Machine.queue.0.attempts"])
        #expect(changes { $0.phase = .stopped } == ["Machine.phase"])
        #expect(changes { $0.phase = .waiting(Peer()) } == ["Machine.phase"])
        #expect(!changes { $0.seen = [1, 3] }.isEmpty)
    }

    @Test("Equal contents in other storage are no change")
    func ignoresStorage() {
        #expect(changes { $0.peers.reserveCapacity(100) } == [])
        #expect(changes { $0.seen.reserveCapacity(100) } == [])
        #expect(changes { $0.queue.reserveCapacity(100) } == [])
    }
}
