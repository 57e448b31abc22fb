import DataPlane
import Testing

@Suite("Wake-up moderation")
struct WakeModerationTests {
    private struct Outcome {
        var waits = 0
        var pauses = 0
        var packets = 0
    }

    /// Simulates one second of packets that arrive every `gap` microseconds.
    ///
    /// - Parameter awaitsResponse: whether each packet is sent only after the previous was handled.
    private func simulate(gap: Int, awaitsResponse: Bool = false) -> Outcome {
        var moderation = WakeModeration()
        var outcome = Outcome()
        var now = 0
        while now < 1_000_000_000 {
            var packets = 1
            if moderation.shouldPause(at: UInt64(now)) {
                outcome.pauses += 1
                now += WakeModeration.pause
                if !awaitsResponse { packets = WakeModeration.pause / (gap * 1_000) }
            } else {
                outcome.waits += 1
                now += gap * 1_000
            }
            moderation.count(packets: packets)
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
}
