import MeshBase
import MeshNode
import Runtime
import Testing

private func at(_ milliseconds: Int) -> BootInstant { .zero + .milliseconds(milliseconds) }

@Suite("Callers that wait for a peer")
struct PendingRepliesTests {
    @Test("A ping ends once, with its reply or at its deadline")
    func pingsEndOnce() {
        var replies = PendingReplies()
        var results: [Duration?] = []
        let first = replies.addPing(until: at(100)) { results.append($0) }
        let second = replies.addPing(until: at(200)) { results.append($0) }
        #expect(replies.deadline == at(100))
        replies.expire(at: at(99))
        #expect(results.isEmpty)
        replies.expire(at: at(100))
        replies.finishPing(first, roundTrip: .seconds(1))
        replies.finishPing(second, roundTrip: .seconds(2))
        #expect(results == [nil, .seconds(2)])
        #expect(replies.deadline == nil)
    }

    @Test("A node that stops fails the pings and calls that are still pending")
    func stopFailsPending() {
        var replies = PendingReplies()
        var pings: [Duration?] = []
        var calls: [PendingReplies.CallResult] = []
        _ = replies.addPing(until: at(100)) { pings.append($0) }
        replies.addCall(1) { calls.append($0) }
        replies.addCall(2) { calls.append($0) }
        replies.finishCall(1, with: .success([7]))
        replies.failAll()
        replies.finishCall(2, with: .success([8]))
        #expect(pings == [nil])
        #expect(calls == [.success([7]), .failure(.offline)])
    }
}

@Suite("Callers that wait for a ledger change")
struct LedgerWatchesTests {
    @Test("A change ends the watches that began before it, and a deadline ends the others")
    func changeAndDeadline() {
        var watches = LedgerWatches(revision: 5)
        var ended: [String] = []
        watches.add(until: at(100)) { ended.append("early \($0)") }
        watches.noteChange()
        watches.add(until: at(200)) { ended.append("late \($0)") }
        watches.endDue(at: at(0))
        #expect(ended == ["early 6"])
        #expect(watches.deadline == at(200))
        watches.endDue(at: at(200))
        #expect(ended == ["early 6", "late 6"])
    }

    @Test("Only a caller that knows the current revision waits, and at most 64 do")
    func admission() {
        var watches = LedgerWatches(revision: 5)
        #expect(!watches.admits(after: nil) && !watches.admits(after: 4))
        var ended = 0
        for _ in 0..<100 where watches.admits(after: 5) {
            watches.add(until: at(100)) { _ in ended += 1 }
        }
        watches.endAll()
        #expect(ended == 64)
    }
}

@Suite("The work after a forwarding change")
struct FollowUpTimerTests {
    @Test("Changed tunnels are followed up together, 50 ms after the first")
    func tunnelsAreBatched() {
        var timer = FollowUpTimer()
        let fired = [
            timer.fires(after: .tunnels([]), at: at(0)),
            timer.fires(after: .tunnels([]), at: at(49)),
            timer.fires(after: nil, at: at(50)),
            timer.fires(after: nil, at: at(500)),
        ]
        #expect(fired == [false, false, true, false])
    }

    @Test("A change of the whole table is followed up at once, and covers the waiting tunnels")
    func wholeTableIsImmediate() {
        var timer = FollowUpTimer()
        _ = timer.fires(after: .tunnels([]), at: at(0))
        let fired = timer.fires(after: .all, at: at(1))
        #expect(fired && timer.deadline == nil)
    }
}

@Suite("Concurrent changes of the options")
struct ChangeQueueTests {
    @Test("Changes run in the order of their arrival, and none can slip in between")
    func arrivalOrder() {
        var queue = ChangeQueue()
        var begun: [Int] = []
        let admitted = [queue.tryBegin(), queue.tryBegin()]
        #expect(admitted == [true, false])
        queue.wait { begun.append(1) }
        queue.wait { begun.append(2) }
        queue.end()
        #expect(begun == [1] && queue.isBusy)
        queue.end()
        #expect(begun == [1, 2] && queue.isBusy)
        queue.end()
        #expect(!queue.isBusy)
    }
}

@Suite("Configured hostnames that do not resolve")
struct UnresolvedHostsTests {
    @Test("A failure is logged once, and is a finding until the hostname resolves")
    func loggedOnce() {
        var hosts = UnresolvedHosts()
        let peers = ["a.example:1", "b.example:1"]
        let logged = [
            hosts.setPeers(["a.example:1"], configured: peers),
            hosts.setPeers(["a.example:1"], configured: peers),
            hosts.setEndpoints(["c.example:1"]),
            hosts.setEndpoints(["c.example:1"]),
        ]
        #expect(logged.map(\.count) == [1, 0, 1, 0])
        #expect(hosts.warnings(configuredPeers: peers) == logged[0] + logged[2])
        _ = hosts.setPeers([], configured: peers)
        #expect(hosts.warnings(configuredPeers: peers) == logged[2])
    }
}
