import Glibc
import LinuxIO
import Testing

@Suite("In-process interface")
struct InProcessDeviceTests {
    @Test("Packet boundaries are preserved, and the queue is bounded")
    func boundedQueuePreservesPacketBoundaries() throws {
        let pair = try InProcessDevice(name: "none")
        #expect(!pair.device.acceptsCoalescedPackets && !pair.device.offloadsUDP)
        let queue = pair.device.queue
        var packet = [UInt8](repeating: 7, count: 1400)
        let write = { (count: Int) in
            packet.withUnsafeMutableBytes { bytes in
                var vector = iovec(iov_base: bytes.baseAddress, iov_len: count)
                return queue.write(&vector, count: 1)
            }
        }
        #expect(write(3) == 3 && write(1400) == 1400)
        var room = [UInt8](repeating: 0, count: 2000)
        #expect(recv(pair.otherEnd.number, &room, room.count, 0) == 3)
        #expect(recv(pair.otherEnd.number, &room, room.count, 0) == 1400)
        #expect(recv(pair.otherEnd.number, &room, room.count, 0) == -1 && errno == EAGAIN)

        var count = 0
        while count < 100_000, write(1400) == 1400 { count += 1 }
        #expect(write(1400) == Int(-EAGAIN))
        #expect((50..<10_000).contains(count), "\(count) packets wait for a reader")

        #expect(send(pair.otherEnd.number, packet, 20, 0) == 20)
        #expect(queue.read(into: &room, capacity: room.count) == 20)
        #expect(queue.read(into: &room, capacity: room.count) == Int(-EAGAIN))
    }
}
