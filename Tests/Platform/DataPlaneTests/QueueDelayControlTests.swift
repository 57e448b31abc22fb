import DataPlane
import Testing

@Suite("Queue delay control")
struct QueueDelayControlTests {
    private static let millisecond: UInt64 = 1_000_000

    /// Returns the milliseconds at which congestion is signaled. `sample` returns the delay in
    /// milliseconds and the backlog that are measured at a given millisecond.
    private func signals(
        until end: UInt64, _ sample: (UInt64) -> (delay: UInt64, backlog: UInt64)?
    ) -> [UInt64] {
        var control = QueueDelayControl()
        var times: [UInt64] = []
        for time in 0...end {
            let now = time * Self.millisecond
            if let (delay, backlog) = sample(time) {
                control.record(delay: delay * Self.millisecond, backlog: backlog, at: now)
            }
            if control.takeSignal(at: now) { times.append(time) }
        }
        return times
    }

    @Test("A standing queue is signaled after 100 ms, and then at shrinking intervals")
    func standingQueue() {
        #expect(signals(until: 380) { _ in (20, 100_000) } == [100, 200, 271, 329, 379])
    }

    @Test("A queue that drains at least every 100 ms is not signaled")
    func bursts() {
        #expect(signals(until: 2_000) { ($0 % 90 == 0 ? 1 : 50, 100_000) } == [])
    }

    @Test("The signals stop when the delay falls below the target")
    func recovery() {
        #expect(signals(until: 2_000) { ($0 < 250 ? 20 : 4, 100_000) } == [100, 200])
    }

    @Test("A peer with few bytes in the queue is not signaled")
    func lightFlow() {
        #expect(signals(until: 2_000) { _ in (500, 3_000) } == [])
    }

    /// A packet thread reads the clock once per round, but again for each sample.
    @Test("A sample that is newer than the caller's clock is valid")
    func newerSample() {
        var control = QueueDelayControl()
        for time: UInt64 in [0, 101] {
            control.record(
                delay: 20 * Self.millisecond, backlog: 100_000, at: time * Self.millisecond)
        }
        let isDue = control.takeSignal(at: 100 * Self.millisecond)
        #expect(isDue)
    }

    @Test("The signals stop one second after the last sample")
    func missingSamples() throws {
        let last = try #require(signals(until: 5_000) { $0 == 0 ? (20, 100_000) : nil }.last)
        #expect((900..<1_000).contains(last))
    }
}
