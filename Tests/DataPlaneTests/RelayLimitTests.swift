import DataPlane
import Testing

@Suite("Relay bandwidth limit")
struct RelayLimitTests {
    @Test("Small datagrams pass while bulk traffic exceeds the limit, and both count against it")
    func smallDatagramsPass() {
        var bucket = RelayTokenBucket()
        let rate: UInt64 = 125_000
        var (passed, lostHeartbeats) = (0, 0)
        for millisecond in UInt64(1)...10_000 {
            let now = millisecond * 1_000_000
            while bucket.spend(1_400, datagramSize: 1_400, rate: rate, at: now) { passed += 1_400 }
            guard millisecond % 100 == 0 else { continue }
            for _ in 0..<4 {
                let isSent = bucket.spend(300, datagramSize: 300, rate: rate, at: now)
                if isSent { passed += 300 } else { lostHeartbeats += 1 }
            }
        }
        #expect(lostHeartbeats == 0)
        #expect((1_200_000...1_250_000).contains(passed))
    }
}
