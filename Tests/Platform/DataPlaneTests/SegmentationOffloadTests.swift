import CRefusingDevice
import DataPlane
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Testing
import WireGuard

@Suite("UDP GSO", .serialized)
struct SegmentationOffloadTests {
    /// Sends a super-packet of 30 segments from `a`, and returns the payload that arrived.
    private func superPacket(
        over tunnel: Tunnel, _ a: inout PacketWorker, _ b: inout PacketWorker
    ) -> [UInt8] {
        let template = PacketTemplate(isTCP: false)
        tunnel.a.submit(
            template.packet(pattern(30_000)), header: template.superHeader(1_000))
        var received: [UInt8] = []
        run(&a, &b) {
            while let next = tunnel.b.take() {
                received += next.packet.dropFirst(template.headerCount)
            }
            return received.count >= 30_000
        }
        return received
    }

    @Test(
        "A rejected GSO send falls back to single datagrams without loss",
        arguments: [EIO, EINVAL, EMSGSIZE], [Int32(0), 2])
    func rejectedGSOSendFallsBack(error: Int32, busyCalls: Int32) throws {
        let tunnel = try Tunnel()
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        refusing_socket_set(tunnel.a.socket, error, busyCalls)
        defer { refusing_socket_set(tunnel.a.socket, 0, 0) }
        #expect(superPacket(over: tunnel, &a, &b) == pattern(30_000))
        #expect(refusing_socket_joined(tunnel.a.socket) == 1)
        #expect(tunnel.a.plane.drops(.sendFailed) == 0)
    }

    @Test("GSO is not used for a peer that has it disabled")
    func gsoCanBeDisabledPerPeer() throws {
        let tunnel = try Tunnel()
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        for isUsable in [true, false, true] {
            var peer = tunnel.peerOfA
            peer.usesSegmentation = isUsable
            tunnel.a.plane.publish(ForwardingSnapshot(peers: [peer]))
            refusing_socket_set(tunnel.a.socket, 0, 0)
            #expect(superPacket(over: tunnel, &a, &b) == pattern(30_000))
            #expect((refusing_socket_joined(tunnel.a.socket) > 0) == isUsable)
        }
    }

    @Test("Bulk traffic is reported with or without GSO, and light traffic is not")
    func reportsBulkTraffic() throws {
        for isUsable in [true, false] {
            let tunnel = try Tunnel()
            var a = tunnel.a.plane.makeWorker()
            var b = tunnel.b.plane.makeWorker()
            var peer = tunnel.peerOfA
            peer.usesSegmentation = isUsable
            tunnel.a.plane.publish(ForwardingSnapshot(peers: [peer]))
            // Three packets do not count as bulk traffic.
            let template = PacketTemplate(isTCP: false)
            for _ in 0..<3 { tunnel.a.submit(template.packet(pattern(1_000))) }
            run(&a, &b) { tunnel.b.plane.traffic(with: Tunnel.keyA).receivedPackets == 3 }
            #expect(tunnel.a.events().isEmpty)
            while tunnel.b.take() != nil {}
            _ = superPacket(over: tunnel, &a, &b)
            #expect(tunnel.a.events() == [.bulkSent(peer: Tunnel.keyB)])
        }
    }

    /// A relay also uses GSO when it forwards, so its own kernel may be the faulty one.
    @Test(
        "A relay forwards with GSO only if GSO is enabled for the destination",
        arguments: [false, true])
    func relayHonorsDestinationGSO(isUsable: Bool) throws {
        let relay = try Endpoint(hasDevice: false)
        let ends = [try UDPSocket(port: 0), try UDPSocket(port: 0)]
        let endpoints = ends.map { SocketAddress(ip: .v4(0x7F00_0001), port: $0.port) }
        let peer = ForwardingPeer(
            key: Tunnel.keyB, endpoint: endpoints[1], usesSegmentation: isUsable)
        relay.plane.publish(
            ForwardingSnapshot(
                peers: [peer],
                channels: ForwardingChannels(carried: [
                    .init(channel: 7, first: endpoints[0], second: endpoints[1])
                ])))
        var worker = relay.plane.makeWorker()
        refusing_socket_set(relay.socket, 0, 0)
        let datagrams = (0..<10).map { index in
            [0xEB, 0x56, 1, 4, 0, 0, 0, 7] + pattern(1_000, seed: index)
        }
        #expect(ends[0].send(joined: datagrams, to: relay.address))
        var received: [[UInt8]] = []
        let limit = SystemClock.boot() + .seconds(20)
        while received.count < 10, SystemClock.boot() < limit {
            _ = worker.round()
            ends[1].receiveRuns { run, _ in run.forEachDatagram { received.append(Array($0)) } }
        }
        #expect(received == datagrams)
        #expect((refusing_socket_joined(relay.socket) > 0) == isUsable)
        #expect(relay.events() == [.bulkSent(peer: Tunnel.keyB)])
    }
}
