import BridgedSockets
import MeshBase
import Testing

@Suite("The send queue of a stream")
struct SendQueueLimitTests {
    @Test("A queue takes a burst, but stays short until it has emptied once")
    func standingQueueIsShort() {
        var limit = SendQueueLimit()
        let later = BootInstant.zero + .milliseconds(50)
        limit.noteWrite(leaving: 100_000, at: .zero)
        #expect(limit.admits(1_400, after: 100_000, at: .zero))
        limit.noteWrite(leaving: 50_000, at: later)
        #expect(!limit.admits(1_400, after: 50_000, at: later))
        #expect(limit.admits(1_400, after: 1_000, at: later))
        #expect(limit.admits(100, after: 50_000, at: later))
        #expect(!limit.admits(100, after: 1 << 20, at: later))
        limit.noteWrite(leaving: 0, at: later)
        #expect(limit.admits(1_400, after: 100_000, at: later))
    }
}
