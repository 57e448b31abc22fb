import CoreInputs
import Membership
import MeshBase
import Testing

@Suite("Failure detection on an overloaded node")
struct LocalLagTests {
    /// Returns when a peer that responds for 30 s is declared dead, in seconds after that.
    private func detectionTime(lateness: Duration) -> Double? {
        var random = SeededGenerator(seed: 1)
        let peer = NodeID(random.bytes32())
        var now = BootInstant.zero
        var swim = SwimInstance(local: NodeID(random.bytes32()), at: now)
        var actions: [SwimAction] = []
        swim.admit(peer)
        swim.setProbePlan(ProbePlan(targets: [peer], critical: [peer]), at: now)
        let silence = now + .seconds(30)
        while let due = swim.deadline, now < silence + .seconds(600) {
            now = max(now, due) + lateness
            if now < silence {
                withCoreContext(at: now, into: &actions) { swim.heard(from: peer, &$0) }
            }
            withCoreContext(at: now, random: &random, into: &actions) { swim.timeout(&$0) }
            if swim.state(of: peer) == .dead { return (now - silence) / .seconds(1) }
        }
        return nil
    }

    @Test(
        "Late timers postpone a verdict, but only for a bounded time",
        arguments: [(0, 0.0...8), (30, 0...8), (500, 60...120), (2_000, 120...300)])
    func postponesVerdict(milliseconds: Int, seconds: ClosedRange<Double>) throws {
        #expect(
            seconds.contains(try #require(detectionTime(lateness: .milliseconds(milliseconds)))))
    }

    @Test("One suspension is no overload, and an overload ends when timers are on time again")
    func recovers() {
        var lag = LocalLag()
        var now = BootInstant.zero
        func grace(after count: Int, late: Duration) -> Duration {
            for _ in 0..<count {
                let due = now + .seconds(1)
                now = due + late
                lag.record(due: due, at: now)
            }
            return lag.grace
        }
        #expect(grace(after: 1, late: .seconds(3_600)) == .zero)
        #expect(grace(after: 10, late: .seconds(1)) > .seconds(10))
        #expect(grace(after: 45, late: .zero) == .zero)
    }
}
