import AccessFixtures
import AccessPolicy
import CAllocationCounter
import Cryptography
import DataPlane
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Testing
import WireGuard

private typealias Host = ExampleSite.Host

/// Alpha of the example site, with four workers that the test runs in turn. The test is also the
/// kernel and every peer, so the peers filter nothing.
private final class FilteringNode {
    let plane: PacketPlane
    private var kernels: [Int32] = []
    private var sockets: [UDPSocket] = []
    private let wire: UDPSocket
    private var sessions: [Host: (own: TransportSession, peer: TransportSession)] = [:]
    private let workers = UnsafeMutablePointer<PacketWorker>.allocate(capacity: 4)
    private static let peers: [Host] = [.laptop, .beta, .sensor, .phone]

    init() throws {
        wire = try UDPSocket(port: 0)
        var devices: [TunDevice] = []
        for index in 0..<4 {
            let (device, kernel) = try devicePair("queue\(index)")
            devices.append(device)
            kernels.append(kernel)
            // Separate ports let the test choose the worker.
            sockets.append(try UDPSocket(port: 0))
        }
        plane = try PacketPlane(
            DataPlaneConfiguration(devices: devices, sockets: sockets, peerCapacity: 8))
        for index in 0..<4 { (workers + index).initialize(to: plane.makeWorker(index)) }
        for (index, host) in Self.peers.enumerated() {
            sessions[host] = sessionPair(at: SystemClock.boot(), base: UInt32(index + 1) << 12)
        }
        publish(ExampleSite.filter(on: .alpha))
    }

    deinit {
        workers.deinitialize(count: 4).deallocate()
        for kernel in kernels { close(kernel) }
    }

    func publish(
        _ filter: PacketFilter?, hasSessions: Bool = true, closing service: SocketAddress? = nil
    ) {
        let peers = Self.peers.map { host in
            ForwardingPeer(
                key: StaticPublicKey(host.id.bytes), endpoint: Self.loopback(wire),
                prefixes: host.addresses.map { IPPrefix(host: $0) },
                sending: hasSessions ? sessions[host]?.own : nil,
                receiving: sessions[host].map { [$0.own] } ?? [], isGuest: host == .phone,
                guestDestinations: prefixes("0.0.0.0/0", "::/0"))
        }
        var snapshot = ForwardingSnapshot(peers: peers, filter: filter)
        snapshot.closedService = service
        plane.publish(snapshot)
        for index in 0..<4 { _ = workers[index].round() }
    }

    var denials: UInt64 { plane.drops(.deniedInbound) + plane.drops(.deniedOutbound) }

    var sent: UInt64 { Self.peers.map { traffic($0).sentPackets }.reduce(0, +) }

    /// Hands packets to one worker and runs it. Returns the number of allocations.
    @discardableResult
    func submit(
        _ packets: [[UInt8]], from host: Host, worker: Int = 0,
        header: [UInt8] = [UInt8](repeating: 0, count: 10)
    ) throws -> UInt64 {
        let session = sessions[host]?.peer
        let received = traffic(host).receivedPackets + (session == nil ? 0 : UInt64(packets.count))
        for packet in packets {
            if let session {
                let datagram = try #require(session.seal(packet, at: SystemClock.boot()))
                wire.send(datagram, to: Self.loopback(sockets[worker]))
            } else {
                try #require(send(kernels[worker], header + packet, 10 + packet.count, 0) > 0)
            }
        }
        let limit = SystemClock.bootNanoseconds() + 20_000_000_000
        var allocations: UInt64 = 0
        repeat {
            try #require(SystemClock.bootNanoseconds() < limit, "a datagram did not arrive")
            let before = allocation_count()
            while workers[worker].round() {}
            allocations += allocation_count() - before
        } while traffic(host).receivedPackets < received
        return allocations
    }

    /// Returns and removes what the workers wrote to the interface.
    func written() -> [[UInt8]] {
        var bytes = [UInt8](repeating: 0, count: 2_000)
        return kernels.flatMap { kernel in
            var packets: [[UInt8]] = []
            while case let count = recv(kernel, &bytes, bytes.count, 0), count > 10 {
                packets.append(Array(bytes[10..<count]))
            }
            return packets
        }
    }

    /// Whether the packet reached a tunnel or the interface. Otherwise it must count as denied.
    func passes(_ packet: TestPacket, from host: Host, worker: Int = 0) throws -> Bool {
        let before = (sent: sent, denials: denials)
        try submit([packet.bytes], from: host, worker: worker)
        let hasPassed = written().contains(packet.bytes) || sent > before.sent
        #expect(denials == before.denials + (hasPassed ? 0 : 1))
        return hasPassed
    }

    private func traffic(_ host: Host) -> PeerTraffic {
        plane.traffic(with: StaticPublicKey(host.id.bytes))
    }

    private static func loopback(_ socket: UDPSocket) -> SocketAddress {
        SocketAddress(ip: .v4(0x7F00_0001), port: socket.port)
    }
}

@Suite("The access policy in the packet threads", .serialized)
struct AccessFilterTests {
    private func request(_ from: Host, _ to: Host, _ service: AccessService, _ family: Int = 0)
        -> TestPacket
    {
        TestPacket(from.addresses[family], to.addresses[family], request: service)
    }

    @Test(
        "Requests follow the table, and their responses pass on another worker", arguments: [0, 1])
    func requestsFollowFlowTable(family: Int) throws {
        let node = try FilteringNode()
        let flows = ExampleSite.flows.filter { $0.from.node == .alpha || $0.to.node == .alpha }
        for (index, flow) in flows.enumerated() {
            let packet = request(flow.from, flow.to, flow.service, family)
            #expect(
                try node.passes(packet, from: flow.from, worker: index % 4) == flow.isAllowed,
                "\(flow)")
            guard flow.isAllowed else { continue }
            for answer in [packet.response, packet.error()] {
                #expect(try node.passes(answer, from: flow.to, worker: (index + 1) % 4), "\(flow)")
            }
        }
    }

    @Test("The closed service accepts no connection, and all others do")
    func closedService() throws {
        let node = try FilteringNode()
        node.publish(nil, closing: SocketAddress(ip: Host.alpha.addresses[0], port: 2380))
        let packets = [
            request(.beta, .alpha, .tcp(2380...2380)), request(.beta, .alpha, .tcp(2379...2379)),
        ].map(\.bytes)
        try node.submit(packets, from: .beta)
        #expect(node.written() == [packets[1]])
    }

    @Test("A UDP response reaches this machine, its network or its guest only after a request")
    func udpResponses() throws {
        let node = try FilteringNode()
        let flows: [(Host, Host, UInt16)] = [
            (.alpha, .sensor, 53), (.plc, .laptop, 5001), (.phone, .beta, 5001),
            (.alpha, .phone, 5000), (.phone, .alpha, 53),
        ]
        for (client, server, port) in flows {
            let packet = request(client, server, .udp(port...port))
            #expect(try !node.passes(packet.response, from: server, worker: 1), "\(client)")
            #expect(try node.passes(packet, from: client, worker: 2))
            // The record outlives the table that it was made under.
            node.publish(ExampleSite.filter(on: .alpha))
            #expect(try node.passes(packet.response, from: server, worker: 3))
            let other = packet.response.with { $0.content = .udp(port, 161) }
            #expect(try !node.passes(other, from: server, worker: 3))
        }
    }

    @Test("A denied packet in a batch does not share its neighbors' verdict")
    func batches() throws {
        let node = try FilteringNode()
        let (good, bad) = (
            request(.sensor, .alpha, .tcp(8883...8883)), request(.sensor, .alpha, .tcp(22...22))
        )
        let toWorld = good.with { $0.destination = Host.world.addresses[0] }
        try node.submit(
            [good, bad, good, good, toWorld, bad, bad, good].map(\.bytes), from: .sensor)
        #expect(node.written() == Array(repeating: good.bytes, count: 4))
    }

    @Test("A member cannot send an ICMP error about another member's traffic", arguments: [0, 1])
    func foreignErrors(family: Int) throws {
        let node = try FilteringNode()
        let sent = request(.alpha, .beta, .tcp(22...22), family)
        #expect(try node.passes(sent.error(), from: .beta))
        #expect(try !node.passes(sent.error(from: Host.sensor.addresses[family]), from: .sensor))
        // A router on the way reports from an address that the policy does not know.
        let forwarded = request(.laptop, .world, .tcp(443...443), family)
        let hop = try #require(IPAddress(family == 0 ? "172.16.0.1" : "fd12::1"))
        #expect(try node.passes(forwarded.error(from: hop), from: .world))
    }

    @Test("A new policy stops a connection and the packets that wait for a session")
    func replacement() throws {
        let node = try FilteringNode()
        let segment = request(.sensor, .alpha, .tcp(8883...8883)).response
        let closed = ExampleSite.filter(on: .alpha, ResolvedPolicy())
        #expect(try node.passes(segment, from: .alpha))
        node.publish(closed)
        let start = (sent: node.sent, denials: node.denials)
        try node.submit([segment.bytes], from: .alpha)
        // Each end gets a reset instead.
        #expect(
            node.denials == start.denials + 1 && node.sent == start.sent + 1
                && node.written().count == 1)
        for (flags, isPassing): (UInt8, Bool) in [
            (0x04, true), (0x10, false), (0x14, false), (0x06, false),
        ] {
            let inbound = request(.sensor, .alpha, .tcp(8883...8883)).with {
                $0.content = .tcp(40_000, 8883, flags: flags)
            }
            #expect(try node.passes(inbound, from: .sensor) == isPassing)
        }

        node.publish(nil, hasSessions: false)
        let before = (sent: node.sent, denials: node.denials)
        for (from, port): (Host, UInt16) in [
            (.alpha, 22), (.alpha, 53), (.phone, 22), (.phone, 53),
        ] {
            try node.submit([request(from, .beta, .tcp(port...port)).bytes], from: from)
        }
        node.publish(closed)
        #expect(node.sent == before.sent + 2)
        #expect(node.denials == before.denials + 2)
    }

    @Test("A GSO packet is decided as a whole", arguments: [false, true], [false, true])
    func superPackets(isIPv6: Bool, isTCP: Bool) throws {
        let node = try FilteringNode()
        for (target, segments): (Host, UInt64) in [(.sensor, 0), (.beta, 10)] {
            let template = PacketTemplate(isIPv6: isIPv6, isTCP: isTCP)
            var packet = template.packet(pattern(10_000))
            let addresses = [Host.alpha, target].flatMap { $0.addresses[isIPv6 ? 1 : 0].bytes }
            packet.replaceSubrange(isIPv6 ? 8..<40 : 12..<20, with: addresses)
            try node.submit([packet], from: .alpha, header: template.superHeader(1_000))
            let resets: UInt64 = isTCP ? 2 : 0
            #expect(node.sent == segments + resets)
        }
        #expect(node.denials == 1)
    }

    @Test(
        "A local sender gets an ICMP error or a reset, and a remote sender gets nothing",
        arguments: [0, 1])
    func rejections(family: Int) throws {
        let node = try FilteringNode()
        let start = family == 0 ? 20 : 40
        let replies = { (packet: TestPacket) -> [[UInt8]] in
            try node.submit([packet.bytes], from: .alpha)
            return node.written().map { reply in
                let addresses = packet.destination.bytes + packet.source.bytes
                #expect(Array(reply[start - addresses.count..<start]) == addresses)
                let isBare = family == 0 && reply[9] == 1
                let message = Array(reply[start...])
                #expect((isBare ? referenceChecksum(message) : transportChecksum(reply)) == 0)
                return Array(message.prefix(reply[family == 0 ? 9 : 6] == 6 ? 14 : 2))
            }
        }
        let prohibited: [UInt8] = family == 0 ? [3, 13] : [1, 1]
        let ports = big16(22) + big16(40_000)
        let syn = request(.alpha, .laptop, .tcp(22...22), family)
        #expect(try replies(syn) == [prohibited, ports + big32(0) + big32(8) + [0x50, 0x14]])
        let data = syn.with { $0.content = .tcp(40_000, 22, flags: TestPacket.ack) }
        #expect(try replies(data) == [ports + big32(9) + big32(0) + [0x50, 0x04]])
        #expect(try replies(request(.alpha, .laptop, .udp(9...9), family)) == [prohibited])
        #expect(try replies(request(.alpha, .laptop, .ping, family)) == [prohibited])
        #expect(try replies(syn.with { $0.content = .tcp(40_000, 22, flags: 0x14) }) == [])
        let unconnected = request(.plc, .sensor, .udp(9...9), family)
        #expect(try replies(unconnected.with { $0.fragment = (800, false) }) == [])
        #expect(try replies(request(.laptop, .alpha, .udp(9...9), family).error()) == [])
        let pod = try #require(IPAddress(family == 0 ? "10.42.0.1" : "fd42::1"))
        #expect(try replies(data.with { $0.source = pod }) == [])

        try node.submit([request(.sensor, .alpha, .tcp(22...22), family).bytes], from: .sensor)
        #expect(node.written() == [] && node.sent == 1, "only the established connection is reset")
    }

    @Test("Every denial is counted, and few are reported")
    func samples() throws {
        let node = try FilteringNode()
        let start = SystemClock.bootNanoseconds()
        for port: UInt16 in 1_000..<1_500 {
            let packet = request(.sensor, .alpha, .udp(port...port)).bytes
            try node.submit([packet, packet], from: .sensor)
        }
        let tenths = Int((SystemClock.bootNanoseconds() - start) / 100_000_000)
        var reported: [AccessDenial] = []
        for _ in 0..<9 {
            node.plane.drainEvents { if case .denied(let denial) = $0 { reported.append(denial) } }
        }
        #expect(node.plane.drops(.deniedInbound) == 1_000)
        #expect((20...22 + tenths).contains(reported.count))
        let expected = [1_000, 1_001].map { (port: UInt16) in
            AccessDenial(
                direction: .inbound, source: Host.sensor.addresses[0],
                destination: Host.alpha.addresses[0], service: .udp(port...port))
        }
        #expect(Array(reported.prefix(2)) == expected)
    }

    @Test("Control frames pass a policy that allows nothing")
    func controlFrames() throws {
        let node = try FilteringNode()
        node.publish(ExampleSite.filter(on: .alpha, ResolvedPolicy()))
        try node.submit([[0x10, 1, 2]], from: .sensor)
        var frames = 0
        node.plane.drainEvents { if case .controlFrame = $0 { frames += 1 } }
        #expect(frames == 1)
    }

    @Test("Filtering allocates no memory")
    func filterAllocations() throws {
        try #require(allocation_count_works() == 1, "run this test without a sanitizer")
        let node = try FilteringNode()
        var counted: UInt64 = 0
        for flow in ExampleSite.flows where flow.from.node == .alpha || flow.to.node == .alpha {
            let packet = request(flow.from, flow.to, flow.service, 1)
            counted += try node.submit([packet.bytes], from: flow.from)
            counted += try node.submit(
                [packet.response.bytes, packet.error().bytes], from: flow.to)
            _ = node.written()
        }
        #expect(node.denials > 100 && node.sent > 20)
        #expect(counted == 0)
    }
}
