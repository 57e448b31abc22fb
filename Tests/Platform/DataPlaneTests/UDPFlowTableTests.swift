import AccessFixtures
import AccessPolicy
import DataPlane
import Dispatch
import NetAddress
import Synchronization
import Testing

@Suite("The table of UDP flows")
struct UDPFlowTableTests {
    private static let second: UInt64 = 1_000_000_000

    private func flow(_ number: Int) -> (request: ParsedPacket, response: ParsedPacket) {
        let packet = TestPacket(.v4(UInt32(number >> 8)), .v4(7), .udp(UInt16(number & 255), 53))
        return (
            ParsedPacket(packet.bytes, count: 28), ParsedPacket(packet.response.bytes, count: 28)
        )
    }

    /// The second start is just before the records' clock wraps around.
    @Test("A record expires after 120 idle seconds", arguments: [5, (1 << 24) - 60] as [UInt64])
    func expiry(start: UInt64) {
        let table = UDPFlowTable()
        defer { table.deallocate() }
        let (request, response) = flow(1)
        let admits = { (seconds: UInt64) in table.admits(response, at: seconds * Self.second) }
        #expect(!admits(start))
        table.record(request, at: start * Self.second)
        #expect(!table.admits(request, at: start * Self.second))
        #expect(admits(start - 1), "another thread's clock may be behind")
        #expect(admits(start + 120))
        #expect(admits(start + 240))
        #expect(!admits(start + 361))
    }

    @Test("A full table evicts idle flows before an active one")
    func eviction() {
        let table = UDPFlowTable()
        defer { table.deallocate() }
        table.record(flow(0).request, at: Self.second)
        var now = Self.second
        for number in 1...2 * UDPFlowTable.capacity {
            if number % 2_048 == 0 {
                now += Self.second
                #expect(table.admits(flow(0).response, at: now))
            }
            table.record(flow(number).request, at: now)
        }
        #expect((1...1_000).count { table.admits(flow($0).response, at: now) } < 100)
        #expect((200_000..<210_000).allSatisfy { !table.admits(flow($0).response, at: now) })
    }

    @Test("Four threads that record at the same time lose no flow")
    func concurrency() {
        let flows = (0..<2_000).map(flow)
        let lost = Atomic<Int>(0)
        for _ in 0..<50 {
            let table = UDPFlowTable()
            DispatchQueue.concurrentPerform(iterations: 4) { thread in
                for index in stride(from: thread, to: flows.count, by: 4) {
                    table.record(flows[index].request, at: Self.second)
                }
            }
            lost.add(
                flows.count { !table.admits($0.response, at: Self.second) }, ordering: .relaxed)
            table.deallocate()
        }
        #expect(lost.load(ordering: .relaxed) == 0)
    }
}
