import DataPlane
import Testing

@Suite("Wake-up moderation")
struct WakeModerationTests {
    private struct Outcome {
        var waits = 0
        var pauses = 0
        var polls = 0
        var packets = 0
    }

    /// Simulates one second of packets that arrive every `gap` microseconds.
    ///
    /// - Parameter awaitsResponse: whether each packet is sent only after the previous was handled.
    /// - Parameter pollTime: the microseconds after which every poll fails.
    private func simulate(
        gap: Int, awaitsResponse: Bool = false, bytes: Int = 100, pollTime: Int? = nil
    ) -> Outcome {
        var moderation = WakeModeration()
        var outcome = Outcome()
        var now = 0
        while now < 1_000_000_000 {
            var packets = 1
            let wait = moderation.nextWait(at: UInt64(now))
            if wait == .poll {
                outcome.polls += 1
                let start = now
                now += (pollTime ?? gap) * 1_000
                if pollTime != nil { moderation.pollFailed(from: UInt64(start), to: UInt64(now)) }
            } else if wait == .pause {
                outcome.pauses += 1
                now += WakeModeration.pause
                if !awaitsResponse { packets = WakeModeration.pause / (gap * 1_000) }
            } else {
                outcome.waits += 1
                now += gap * 1_000
            }
            let responses = awaitsResponse ? outcome.packets % 2 : 0
            moderation.count(sent: packets - responses, received: responses, bytes: packets * bytes)
            outcome.packets += packets
        }
        return outcome
    }

    @Test("A fast stream is handled in batches")
    func fastStream() {
        let outcome = simulate(gap: 5)
        #expect(outcome.packets > 10 * (outcome.waits + outcome.pauses))
    }

    @Test("Sparse packets are never delayed")
    func sparsePackets() {
        #expect(simulate(gap: 200).pauses == 0)
    }

    @Test("Fewer than one in 500 packets of fast request-response traffic is delayed")
    func requestsAndResponses() {
        let outcome = simulate(gap: 30, awaitsResponse: true)
        #expect(outcome.pauses * 500 < outcome.packets)
    }

    @Test("Only a fast exchange of small packets is polled for")
    func polling() {
        let exchange = simulate(gap: 80, awaitsResponse: true)
        #expect(exchange.polls > 100 * exchange.waits)
        #expect(simulate(gap: 500, awaitsResponse: true).polls == 0)
        #expect(simulate(gap: 80, awaitsResponse: true, bytes: 30_000).polls == 0)
        #expect(simulate(gap: 80).polls == 0)
    }

    @Test("Failed polls take at most a twentieth of the time", arguments: [200, 3_000])
    func failedPolls(microseconds: Int) {
        let polls = simulate(gap: 80, awaitsResponse: true, pollTime: microseconds).polls
        #expect((1...50_000).contains(polls * microseconds))
    }

    @Test("The thread yields after 64 UDP datagrams, unless it has slept between them")
    func bursts() {
        var moderation = WakeModeration()
        let yields = [64, 40, 23, 1, 63].map { moderation.completesBurst(datagrams: $0) }
        #expect(yields == [true, false, false, true, false])
        _ = moderation.nextWait(at: 0)
        let afterSleep = moderation.completesBurst(datagrams: 63)
        #expect(!afterSleep)
    }
}
