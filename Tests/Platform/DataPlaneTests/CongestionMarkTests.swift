import CLinux
import DataPlane
import LinuxIO
import NetAddress
import Testing

@Suite("ECN propagation")
struct CongestionMarkTests {
    /// RFC 6040 section 4.2, figure 4. The columns are the outer ECN field, and `nil` means a drop.
    static let table: [(inner: UInt8, delivered: [UInt8?])] = [
        (0b00, [0b00, 0b00, 0b00, nil]),
        (0b01, [0b01, 0b01, 0b01, 0b11]),
        (0b10, [0b10, 0b01, 0b10, 0b11]),
        (0b11, [0b11, 0b11, 0b11, 0b11]),
    ]

    @Test("Decapsulation sets the inner ECN field as RFC 6040 specifies", arguments: [false, true])
    func decapsulation(isIPv6: Bool) {
        for (inner, delivered) in CongestionMarkTests.table {
            for (outer, expected) in delivered.enumerated() {
                var packet = marked(PacketTemplate(isIPv6: isIPv6).packet([1, 2]), inner)
                let isKept = packet.withUnsafeMutableBufferPointer {
                    $0.baseAddress.map { ECNField.decapsulate($0, from: UInt8(outer)) }
                }
                #expect(isKept == (expected != nil), "\(inner) in \(outer)")
                guard let expected else { continue }
                let whole = marked(PacketTemplate(isIPv6: isIPv6).packet([1, 2]), expected)
                #expect(packet == whole, "\(inner) in \(outer)")
            }
        }
    }

    @Test("Datagrams copy the inner ECN field, and GSO never mixes different values")
    func encapsulation() throws {
        let path = try MarkedPath()
        let marks: [UInt8] = [2, 2, 0, 0, 1, 3, 2, 2, 2]
        for mark in marks { path.submit(mark) }
        #expect(path.arrived(marks.count).map(\.mark) == marks)
    }

    @Test("Datagrams to a peer without ECN support are sent as Not-ECT")
    func compatibilityMode() throws {
        let path = try MarkedPath(propagatesECN: false)
        for mark: UInt8 in [2, 3, 0] { path.submit(mark) }
        #expect(path.arrived(3).map(\.mark) == [0, 0, 0])
    }

    @Test("ECN is enabled toward a peer once it sends an ECN-marked datagram")
    func otherImplementations() throws {
        let path = try MarkedPath(propagatesECN: false)
        path.submit(2)
        #expect(path.arrived(1).map(\.mark) == [0])
        try path.answer(marked: 2)
        path.submit(2)
        #expect(path.arrived(1).map(\.mark) == [2])
    }

    @Test("A CE datagram marks an ECN-capable packet, and any other packet is dropped")
    func congestion() throws {
        let path = try MarkedPath()
        for mark: UInt8 in [2, 0, 1] { path.submit(mark) }
        for datagram in path.arrived(3) { path.forward(datagram.bytes, marked: 3) }
        #expect(path.delivered(2) == [3, 3])
        #expect(path.tunnel.b.plane.drops(.congested) == 1)
    }

    @Test("A reassembled packet is marked CE if either fragment was")
    func reassemblyPreservesCE() throws {
        let path = try MarkedPath(pathLimit: 1_232)
        path.submit(2, count: 1_400)
        let pieces = path.arrived(2)
        #expect(pieces.map(\.mark) == [2, 2])
        path.forward(pieces[0].bytes, marked: 3)
        path.forward(pieces[1].bytes, marked: 2)
        #expect(path.delivered(1) == [3])
    }
}

/// A tunnel in which the test acts as the router for datagrams from `a`.
private final class MarkedPath {
    let tunnel: Tunnel
    private let router: UDPSocket
    private var a: PacketWorker
    private var b: PacketWorker
    private var flows = 0

    init(propagatesECN: Bool = true, pathLimit: Int? = nil) throws {
        tunnel = try Tunnel()
        router = try UDPSocket(port: 0)
        var peer = tunnel.peerOfA
        let address = SocketAddress(ip: .v4(0x7F00_0001), port: router.port)
        peer.endpoint = address
        peer.address = address
        peer.propagatesECN = propagatesECN
        peer.pathLimit = pathLimit
        peer.reassemblesFragments = pathLimit != nil
        tunnel.a.plane.publish(ForwardingSnapshot(peers: [peer]))
        a = tunnel.a.plane.makeWorker()
        b = tunnel.b.plane.makeWorker()
    }

    func submit(_ mark: UInt8, count: Int = 100) {
        // Use a new flow each time, so that packets are not coalesced.
        flows += 1
        let packet = PacketTemplate(isTCP: false, ports: (flows, 7)).packet(pattern(count - 28))
        tunnel.a.submit(marked(packet, mark))
    }

    /// Returns the next `count` datagrams that `a` sends.
    func arrived(_ count: Int) -> [(mark: UInt8, bytes: [UInt8])] {
        let memory = UnsafeMutablePointer<UInt8>.allocate(capacity: 65_536)
        defer { memory.deallocate() }
        var found: [(mark: UInt8, bytes: [UInt8])] = []
        run(&a, &b) {
            var message = clinux_incoming()
            message.bytes = memory
            message.capacity = 65_536
            while router.endpoint.receive(&message, count: 1) == 1 {
                var bytes = Array(UnsafeBufferPointer(start: memory, count: Int(message.count)))
                while !bytes.isEmpty {
                    found.append((message.ecn, Array(bytes.prefix(Int(message.segment)))))
                    bytes.removeFirst(min(bytes.count, Int(message.segment)))
                }
            }
            return found.count >= count
        }
        return found
    }

    func forward(_ datagram: [UInt8], marked mark: UInt8) {
        send(datagram, marked: mark, to: tunnel.b.address)
    }

    /// Sends a packet from the peer to `a`, and waits for its delivery.
    func answer(marked mark: UInt8) throws {
        let template = PacketTemplate(isTCP: false, source: 2, destination: 1)
        let datagram = tunnel.sessionB.seal(template.packet([1]), at: SystemClock.boot())
        send(try #require(datagram), marked: mark, to: tunnel.a.address)
        run(&a, &b) { tunnel.a.take() != nil }
    }

    private func send(_ datagram: [UInt8], marked mark: UInt8, to address: SocketAddress) {
        datagram.withUnsafeBufferPointer {
            var message = clinux_outgoing()
            message.bytes = $0.baseAddress
            message.count = UInt32($0.count)
            message.ecn = mark
            message.to = clinux_address(address)
            #expect(router.endpoint.send(&message, count: 1) == 1)
        }
    }

    /// Returns the ECN fields of the next packets that `b` delivers.
    func delivered(_ count: Int) -> [UInt8] {
        var marks: [UInt8] = []
        run(&a, &b) {
            while let packet = tunnel.b.take()?.packet { marks.append(packet[1] & 3) }
            return marks.count >= count
        }
        return marks
    }
}

/// Returns the packet with its ECN field replaced.
private func marked(_ packet: [UInt8], _ mark: UInt8) -> [UInt8] {
    var packet = packet
    if packet[0] >> 4 == 6 {
        packet[1] = packet[1] & 0xCF | mark << 4
    } else {
        packet[1] = packet[1] & 0xFC | mark
        packet.replaceSubrange(10..<12, with: [0, 0])
        packet.replaceSubrange(10..<12, with: big16(Int(referenceChecksum(Array(packet[..<20])))))
    }
    return packet
}
