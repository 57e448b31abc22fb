import MeshBase
import Testing

@Suite("Queue delay limit")
struct SojournLimitTests {
    private let start = BootInstant(nanoseconds: 10_000_000_000)

    @Test("A burst shorter than the interval is served completely")
    func shortBurstIsFullyServed() {
        var limit = SojournLimit()
        // A hundred requests arrive at once and take 8 ms each, so the last waits 0.8 s.
        for index in 0..<100 {
            let isServed = limit.admits(from: start, at: start + .milliseconds(8 * index))
            #expect(isServed)
        }
    }

    @Test("An overloaded queue drops old entries and keeps the delay under a second")
    func overloadDropsOldEntries() {
        var limit = SojournLimit()
        // Requests arrive at twice the service rate, and dropping one takes no time.
        var queue: [BootInstant] = []
        var arrival = start
        var now = start
        var waits: [Duration] = []
        while now < start + .seconds(60) {
            while arrival <= now {
                queue.append(arrival)
                arrival = arrival + .milliseconds(5)
            }
            let next = queue.removeFirst()
            guard limit.admits(from: next, at: now) else { continue }
            waits.append(now - next)
            now = now + .milliseconds(10)
        }
        #expect(waits.count == 6_000, "it is always busy")
        #expect(waits.allSatisfy { $0 < .seconds(1) })
    }

    @Test("A delay within the target resets the interval")
    func lowDelayResetsInterval() {
        var limit = SojournLimit()
        let later = start + .seconds(2)
        let verdicts = [
            (waited: 1_000, at: start), (1_000, later), (100, later), (101, later),
        ].map { waited, now in limit.admits(from: now - .milliseconds(waited), at: now) }
        #expect(verdicts == [true, false, true, true])
    }

    @Test("Draining the queue resets the interval")
    func drainingResetsInterval() {
        var limit = SojournLimit()
        let later = start + .seconds(3_600)
        let first = limit.admits(from: start - .seconds(1), at: start)
        limit.emptied()
        let second = limit.admits(from: later - .seconds(1), at: later)
        #expect(first && second, "two that waited, an hour apart, are no long queue")
    }
}
