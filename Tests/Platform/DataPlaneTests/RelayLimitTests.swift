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
            while bucket.spend(1_400, datagramSize: 1_400, rate: rate, at: now) > 0 {
                passed += 1_400
            }
            guard millisecond % 100 == 0 else { continue }
            for _ in 0..<4 {
                let isSent = bucket.spend(300, datagramSize: 300, rate: rate, at: now) > 0
                if isSent { passed += 300 } else { lostHeartbeats += 1 }
            }
        }
        #expect(lostHeartbeats == 0)
        #expect((1_200_000...1_250_000).contains(passed))
    }

    @Test(
        "At the limit, only a small datagram at the end of a batch passes",
        arguments: [(0, 0), (300, 300), (1_000, 0)])
    func endOfBatchPasses(last: Int, passing: Int) {
        var bucket = RelayTokenBucket()
        func spend(_ count: Int) -> Int {
            bucket.spend(count, datagramSize: 1_400, rate: 1_250_000, at: 1_000_000_000)
        }
        #expect(spend(2_800 + last) == 2_800 + last)
        while spend(1_400) > 0 {}
        while spend(1_000) > 0 {}
        #expect(spend(2_800 + last) == passing)
    }
}
