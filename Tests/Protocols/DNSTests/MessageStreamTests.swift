import DNS
import Testing

/// Tests the length-prefixed framing of DNS over TCP.
@Suite("DNS over TCP framing")
struct MessageStreamTests {
    @Test("Messages are reassembled from reads of any size")
    func reassemblesReadsOfAnySize() {
        let messages: [[UInt8]] = [[1, 2, 3], [], [4], Array(repeating: 5, count: 300)]
        let wire = messages.flatMap { [UInt8($0.count >> 8), UInt8($0.count & 255)] + $0 }
        for size in 1...wire.count {
            var stream = MessageStream()
            var read: [[UInt8]] = []
            for start in stride(from: 0, to: wire.count, by: size) {
                stream.fill { $0 += wire[start..<min(start + size, wire.count)] }
                while let message = stream.next() { read.append(message) }
            }
            #expect(read == messages)
            #expect(stream.unreadCount == 0)
        }
    }

    /// This would not finish if the buffer were compacted after each message.
    @Test("Two million messages in one read are parsed in linear time")
    func parsesLargeReadInLinearTime() {
        var stream = MessageStream()
        stream.fill { $0 = Array(repeating: 0, count: 4_000_000) }
        var count = 0
        while stream.next() != nil { count += 1 }
        #expect(count == 2_000_000)
    }
}
