import DataPlane
import Testing

@Suite("The limit of a peer's backlog")
struct BacklogLimitTests {
    private let millisecond: UInt64 = 1_000_000
    private let start: UInt64 = 100_000_000_000
    private var limit: BacklogLimit = BacklogLimit()

    @Test(
        "It is what the peer's link sends in 40 ms, whichever link has the backlog",
        arguments: [(200, 100_000), (1, 20_000_000), (5_000, 32_768)] as [(UInt64, UInt32)])
    mutating func followsDelay(milliseconds: UInt64, expected: UInt32) {
        limit.record(delay: milliseconds * millisecond, behind: 500_000, at: start)
        limit.record(delay: 0, behind: 0, at: start)
        #expect(limit.bytes == expected)
    }

    @Test(
        "Relayed traffic gets an eighth of it beside own transfers, and no limit that is outdated")
    mutating func relayedTraffic() {
        limit.record(delay: 200 * millisecond, behind: 500_000, at: start)
        #expect(limit.admitsRelayed(behind: 100_000, besideOwnTraffic: false, at: start))
        #expect(!limit.admitsRelayed(behind: 100_001, besideOwnTraffic: false, at: start))
        #expect(limit.admitsRelayed(behind: 12_500, besideOwnTraffic: true, at: start))
        #expect(!limit.admitsRelayed(behind: 12_501, besideOwnTraffic: true, at: start))
        let later = start + BacklogLimit.lifetime
        #expect(limit.admitsRelayed(behind: 500_000, besideOwnTraffic: true, at: later))
    }

    @Test("A waiting datagram lowers it only if the driver reports departures")
    mutating func waiting() {
        limit.recordWaiting(for: 200 * millisecond, behind: 500_000, at: start)
        #expect(limit.bytes == .max)
        limit.record(delay: 0, behind: 0, at: start)
        limit.recordWaiting(for: 200 * millisecond, behind: 500_000, at: start)
        #expect(limit.bytes == 100_000)
    }

    @Test("Above it, a light flow passes and a flood does not")
    mutating func flows() {
        limit.record(delay: 200 * millisecond, behind: 500_000, at: start)
        var (flood, light) = (0, 0)
        for step in UInt64(0)..<10_000 {
            let now = start + step * millisecond
            for _ in 0..<10 where limit.admits(1_200, ofFlow: 1, at: now) { flood += 1 }
            if step % 10 == 9, limit.admits(200, ofFlow: 2, at: now) { light += 1 }
        }
        // Three packets in each period of 40 ms.
        #expect(flood == 750)
        #expect(light >= 980)
    }

    @Test("It ends after 30 s without a measurement")
    mutating func expiry() {
        limit.record(delay: 200 * millisecond, behind: 500_000, at: start)
        _ = limit.admits(1_200, ofFlow: 1, at: start + 30_000 * millisecond)
        #expect(limit.bytes == .max)
    }
}
