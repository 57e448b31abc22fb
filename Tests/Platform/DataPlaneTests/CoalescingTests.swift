import CRefusingDevice
import DataPlane
import Testing

@Suite("Packet coalescing", .serialized)
struct CoalescingTests {
    /// Sends packets to `b` in one batch, and returns what `b` wrote to its interface.
    private func deliver(
        _ packets: [[UInt8]], over tunnel: Tunnel, _ a: inout PacketWorker, _ b: inout PacketWorker
    ) -> [(header: [UInt8], packet: [UInt8])] {
        for packet in packets { tunnel.a.submit(packet) }
        for _ in packets { _ = a.round() }
        let before = tunnel.b.plane.traffic(with: Tunnel.keyA).receivedPackets
        run(&a, &b) {
            tunnel.b.plane.traffic(with: Tunnel.keyA).receivedPackets - before >= packets.count
        }
        var written: [(header: [UInt8], packet: [UInt8])] = []
        while let next = tunnel.b.take() { written.append(next) }
        return written
    }

    /// Returns five consecutive packets. The last is short and, for TCP, has PSH set.
    private func sequence(isIPv6: Bool, isTCP: Bool, from start: UInt32) -> [[UInt8]] {
        (0..<5).map { index in
            var template = PacketTemplate(isIPv6: isIPv6, isTCP: isTCP)
            template.sequence = start &+ UInt32(index) * 1_000
            template.identification = Int(start) + index
            if index == 4 { template.flags = 0x18 }
            return template.packet(pattern(index == 4 ? 301 : 1_000, seed: index))
        }
    }

    @Test(
        "A rejected coalesced packet is written as segments, and coalescing is disabled",
        arguments: [false, true], [false, true])
    func rejectedWriteDisablesCoalescing(isIPv6: Bool, isTCP: Bool) throws {
        let tunnel = try Tunnel()
        refusing_device_set(tunnel.b.device, 1)
        defer { refusing_device_set(tunnel.b.device, 0) }
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        for start in [UInt32(1), 5_000] {
            let sent = sequence(isIPv6: isIPv6, isTCP: isTCP, from: start)
            let written = deliver(sent, over: tunnel, &a, &b)
            #expect(written.map(\.packet) == sent)
            #expect(refusing_device_count(tunnel.b.device) == 1)
        }
        #expect(tunnel.b.plane.drops(.deviceRefused) == 0)
    }

    @Test(
        "Overlay datagrams are coalesced, also without checksums, unless the kernel loses them",
        arguments: [4789, 8472, 6081, 4790], [false, true])
    func overlays(port: Int, isKernelSafe: Bool) throws {
        let tunnel = try Tunnel(acceptsOverlays: isKernelSafe)
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        let template = PacketTemplate(isTCP: false, ports: (40_000, port))
        for hasChecksum in [true, false] {
            var sent = (0..<5).map { template.packet(pattern(1_000, seed: $0)) }
            for index in sent.indices where !hasChecksum {
                sent[index].replaceSubrange(26..<28, with: [0, 0])
            }
            let written = deliver(sent, over: tunnel, &a, &b)
            if port == 4790 ? hasChecksum : isKernelSafe {
                #expect(written.contains { $0.header[1] != 0 })
                #expect(written.flatMap { $0.packet[28...] } == sent.flatMap { $0[28...] })
            } else {
                #expect(written.map(\.packet) == sent)
            }
        }
    }

    @Test("Packets that arrive as single datagrams are coalesced", arguments: [100, 1_380])
    func singleDatagrams(size: Int) throws {
        let tunnel = try Tunnel()
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        var template = PacketTemplate(isTCP: true)
        let payloads = (0..<80).map { pattern(size - template.headerCount, seed: $0) }
        for payload in payloads {
            tunnel.a.submit(template.packet(payload))
            template.sequence &+= UInt32(payload.count)
            _ = a.round()
        }
        var written: [[UInt8]] = []
        run(&a, &b) {
            while let next = tunnel.b.take() {
                written.append(Array(next.packet[template.headerCount...]))
            }
            return written.joined().count >= payloads.joined().count
        }
        #expect(Array(written.joined()) == Array(payloads.joined()))
        #expect(written.contains { $0.count >= 16 * payloads[0].count })
    }

    @Test("A coalesced packet has at most 64 datagrams")
    func datagramLimit() throws {
        let tunnel = try Tunnel()
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        let template = PacketTemplate(isTCP: false)
        for _ in 0..<3 {
            tunnel.a.submit(template.packet(pattern(6_000)), header: template.superHeader(100))
        }
        for _ in 0..<3 { _ = a.round() }
        var payloads: [Int] = []
        run(&a, &b) {
            while let next = tunnel.b.take() {
                payloads.append(next.packet.count - template.headerCount)
            }
            return payloads.reduce(0, +) == 18_000
        }
        #expect(payloads.contains { $0 > 100 })
        #expect(payloads.allSatisfy { $0 <= 6_400 }, "\(payloads)")
    }
}
