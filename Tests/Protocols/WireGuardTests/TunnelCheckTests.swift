import MeshBase
import Testing
import WireGuard

/// A check that is polled once per second, from one second after the unanswered packet.
private struct Silence {
    private static let start = BootInstant(nanoseconds: 100_000_000_000)

    var check = TunnelCheck(silentSince: start)
    var now: BootInstant = start
    var keepsSending: Bool = false
    var retransmits: Bool = false
    var awaitsSession: Bool = false
    var received: BootInstant?

    /// Returns the seconds at which the check does something.
    mutating func run(seconds: Int, grace: Duration = .zero) -> [Int: TunnelCheck.Action] {
        var actions: [Int: TunnelCheck.Action] = [:]
        for second in 1...seconds {
            now = now + .seconds(1)
            let activity = TunnelCheck.Activity(
                sent: keepsSending || retransmits ? now : Self.start,
                urgentSent: keepsSending ? now : Self.start, received: received,
                awaitsSession: awaitsSession)
            let action = check.poll(activity, grace: grace, at: now)
            if action != .wait { actions[second] = action }
        }
        return actions
    }
}

@Suite("Tunnel checks")
struct TunnelCheckTests {
    @Test("One packet without a response is followed by no ping before the keepalive is due")
    func singlePacket() {
        var silence = Silence()
        #expect(silence.run(seconds: 13) == [13: .ping(count: 1)])
    }

    @Test("Continued sending leads to 13 pings, and to a failure after 7 s")
    func continuedSending() {
        var silence = Silence(keepsSending: true)
        let burst = TunnelCheck.Action.ping(count: 3)
        #expect(
            silence.run(seconds: 7) == [
                2: .ping(count: 1), 3: burst, 4: burst, 5: burst, 6: burst, 7: .fail,
            ])
        #expect(silence.check.failedAt == silence.now)
    }

    @Test("A handshake without a response fails after its fast retransmissions")
    func handshake() {
        var silence = Silence(awaitsSession: true)
        #expect(silence.run(seconds: 9).filter { $0.value == .fail }.map(\.key) == [9])
    }

    @Test("Grace delays the failure without further pings")
    func grace() {
        var silence = Silence(keepsSending: true)
        let actions = silence.run(seconds: 17, grace: .seconds(10))
        #expect(actions.filter { $0.key > 6 } == [17: .fail])
    }

    @Test("Background data leads to pings once it is sent again after 3 s")
    func backgroundData() {
        var silence = Silence(retransmits: true)
        #expect(silence.run(seconds: 4) == [4: .ping(count: 1)])
    }

    @Test("A new path gets the full time")
    func pathChange() {
        var silence = Silence(keepsSending: true)
        _ = silence.run(seconds: 6)
        silence.check.restart(at: silence.now)
        #expect(!silence.run(seconds: 5).values.contains(.fail))
    }

    @Test("Any packet ends the wait, but does not replace a pong", arguments: [1, 2])
    func unrelatedPacket(after seconds: Int) {
        var silence = Silence(keepsSending: true)
        _ = silence.run(seconds: seconds)
        silence.received = silence.now
        #expect(silence.run(seconds: 1) == [1: seconds == 1 ? .end : .ping(count: 3)])
    }

    @Test("A doubted tunnel fails although the peer's packets arrive")
    func oneWay() {
        var silence = Silence(keepsSending: true)
        silence.check.doubt()
        silence.received = silence.now
        #expect(silence.run(seconds: 6)[6] == .fail)
    }

    @Test("A failed tunnel without traffic is checked less and less often")
    func backoff() {
        var silence = Silence()
        _ = silence.run(seconds: 200)
        #expect(silence.run(seconds: 350).values.count { $0 == .fail } == 10)
    }
}
