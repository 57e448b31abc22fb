import Cryptography
import DataPlane
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Testing
import WireGuard

@Suite("Two data planes", .serialized)
struct PlaneTests {
    @Test("Single packets pass through the tunnel unchanged", arguments: PacketSuite.allCases)
    func singlePacketsPassUnchanged(suite: PacketSuite) throws {
        let tunnel = try Tunnel(suite: suite)
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        for isIPv6 in [false, true] {
            for count in [0, 1, 7, 600, 1300] {
                let packet = PacketTemplate(isIPv6: isIPv6, isTCP: false).packet(pattern(count))
                tunnel.a.submit(packet)
                var received: [UInt8]?
                run(&a, &b) {
                    received = tunnel.b.take()?.packet
                    return received != nil
                }
                #expect(received == packet)
            }
        }
        #expect(tunnel.a.plane.traffic(with: Tunnel.keyB).sentPackets == 10)
        #expect(tunnel.b.plane.traffic(with: Tunnel.keyA).receivedPackets == 10)
        #expect(tunnel.sessionB.activity.lastDataReceived != nil)
    }

    @Test("An offloaded checksum is completed before sending")
    func partialChecksum() throws {
        let tunnel = try Tunnel()
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        let whole = PacketTemplate().packet(pattern(333))
        var open = whole
        let pseudo = Array(whole[12..<20]) + [0, 6] + big16(whole.count - 20)
        open.replaceSubrange(36..<38, with: big16(Int(~referenceChecksum(pseudo))))
        tunnel.a.submit(open, header: [1, 0, 0, 0, 0, 0, 20, 0, 16, 0])
        var received: [UInt8]?
        run(&a, &b) {
            received = tunnel.b.take()?.packet
            return received != nil
        }
        #expect(received == whole)
    }

    @Test(
        "A super-packet is segmented by the sender and coalesced by the receiver",
        arguments: [false, true], [true, false])
    func superPacket(isIPv6: Bool, isTCP: Bool) throws {
        let tunnel = try Tunnel()
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        var template = PacketTemplate(isIPv6: isIPv6, isTCP: isTCP)
        template.flags = 0x18
        let payload = pattern(40_000)
        tunnel.a.submit(template.packet(payload), header: template.superHeader(1300))
        var received: [(header: [UInt8], packet: [UInt8])] = []
        var total = 0
        run(&a, &b) {
            while let next = tunnel.b.take() {
                total += next.packet.count - template.headerCount
                received.append(next)
            }
            return total >= payload.count
        }
        // Loopback may split the batch into a few messages, which together hold the whole payload.
        #expect(received.count <= 4)
        var collected: [UInt8] = []
        for (header, packet) in received {
            var part = packet
            if header[1] != 0 {
                #expect(header == template.superHeader(1300))
                // The checksum field holds the pseudo-header sum, for the kernel to complete.
                let field = (isIPv6 ? 40 : 20) + (isTCP ? 16 : 6)
                let open = Array(part[field..<field + 2])
                part.replaceSubrange(field..<field + 2, with: [0, 0])
                let start = isIPv6 ? 40 : 20
                let addresses = isIPv6 ? Array(part[8..<40]) : Array(part[12..<20])
                let length = big32(UInt32(part.count - start))
                let pseudo = addresses + [0, isTCP ? 6 : 17] + length
                #expect(open == big16(Int(~referenceChecksum(pseudo))))
                if !isIPv6 { #expect(referenceChecksum(Array(part[0..<20])) == 0) }
            } else {
                #expect(transportChecksum(part) == 0)
            }
            if isTCP {
                let sequence = template.sequence &+ UInt32(collected.count)
                #expect(Array(part[(isIPv6 ? 44 : 24)..<(isIPv6 ? 48 : 28)]) == big32(sequence))
            }
            collected += part[template.headerCount...]
        }
        #expect(collected == payload)
    }

    @Test("Coalescing preserves order and never merges incompatible packets")
    func coalescingPreservesOrder() throws {
        let tunnel = try Tunnel()
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        var sent: [[UInt8]] = []
        var sequence: UInt32 = 1
        var identification = 0
        func add(
            _ count: Int, flags: UInt8 = 0x10, change: (inout PacketTemplate) -> Void = { _ in }
        ) {
            var template = PacketTemplate()
            template.sequence = sequence
            template.flags = flags
            template.identification = identification
            change(&template)
            sent.append(template.packet(pattern(count, seed: sent.count)))
            sequence &+= UInt32(count)
            identification += 1
        }
        add(500)
        add(500)
        add(0)
        add(500, flags: 0x11)
        add(500) { $0.options[5] = 99 }
        add(500)
        // Only the sequence number has a gap.
        add(500) { $0.sequence &+= 7 }
        add(500) { $0.sequence = 5 }
        add(600)
        add(600)
        add(100)
        add(600)
        // A packet with a bad checksum must be delivered uncoalesced and unchanged.
        add(600)
        sent[sent.count - 1][60] ^= 1
        for packet in sent { tunnel.a.submit(packet) }
        for _ in 0..<50 { _ = a.round() }
        var received: [[UInt8]] = []
        run(&a, &b) {
            while let (header, packet) = tunnel.b.take() {
                received += split(header, packet)
            }
            return received.count >= sent.count
        }
        #expect(received == sent)
    }

    /// Splits a coalesced packet into its segments, as the receiving kernel would.
    func split(_ header: [UInt8], _ packet: [UInt8]) -> [[UInt8]] {
        if header[1] == 0 { return [packet] }
        let size = Int(header[4]) | Int(header[5]) << 8
        var template = PacketTemplate()
        template.options = Array(packet[40..<52])
        template.flags = packet[33]
        template.identification = Int(packet[4]) << 8 | Int(packet[5])
        template.sequence = packet[24..<28].reduce(0) { $0 << 8 | UInt32($1) }
        let payload = Array(packet[52...])
        return stride(from: 0, to: payload.count, by: size).map { offset in
            defer {
                template.sequence &+= UInt32(size)
                template.identification += 1
            }
            return template.packet(Array(payload[offset..<min(offset + size, payload.count)]))
        }
    }

    @Test("Unroutable, malformed, forged and replayed packets are dropped and counted")
    func dropsAndCountsInvalidPackets() throws {
        let tunnel = try Tunnel()
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        let now = SystemClock.boot()
        let stray = PacketTemplate(destination: 9).packet([1])
        tunnel.a.submit(stray)
        tunnel.a.submit([0x45, 0, 0])
        run(&a, &b) {
            tunnel.a.plane.drops(.noRoute) == 1 && tunnel.a.plane.drops(.malformedFromDevice) == 1
        }
        // The remaining datagrams imitate a malicious or broken peer.
        let good = try #require(tunnel.sessionA.seal(PacketTemplate().packet([1]), at: now))
        var forged = good
        forged[20] ^= 1
        let spoofed = try #require(
            tunnel.sessionA.seal(PacketTemplate(source: 7).packet([1]), at: now))
        var stranger = good
        stranger[4] = 0xEE
        var long = PacketTemplate().packet([1])
        long[2] = 0xFF
        let malformed = try #require(tunnel.sessionA.seal(long, at: now))
        for datagram in [good, good, forged, spoofed, stranger, malformed, pattern(100)] {
            #expect(tunnel.a.plane.send(datagram: datagram, to: tunnel.b.address))
        }
        run(&a, &b) { tunnel.b.plane.drops(.unrecognized) == 1 }
        #expect(tunnel.b.plane.drops(.replayed) == 1)
        #expect(tunnel.b.plane.drops(.notAuthentic) == 1)
        #expect(tunnel.b.plane.drops(.wrongSource) == 1)
        #expect(tunnel.b.plane.drops(.unknownSession) == 1)
        #expect(tunnel.b.plane.drops(.malformedPayload) == 1)
        #expect(tunnel.b.take()?.packet == PacketTemplate().packet([1]))
        #expect(tunnel.b.take() == nil)
        #expect(tunnel.b.events().isEmpty)
    }

    @Test("Without an interface, control frames pass and IP packets are dropped")
    func withoutDevice() throws {
        let tunnel = try Tunnel()
        let lonely = try Endpoint(hasDevice: false)
        lonely.plane.publish(ForwardingSnapshot(peers: [tunnel.peerOfB]))
        var a = lonely.plane.makeWorker()
        var b = lonely.plane.makeWorker()
        let now = SystemClock.boot()
        let frame = try #require(tunnel.sessionA.seal([1, 2, 3], at: now))
        let packet = try #require(tunnel.sessionA.seal(PacketTemplate().packet([1]), at: now))
        for datagram in [frame, packet] {
            tunnel.a.plane.send(datagram: datagram, to: lonely.address)
        }
        run(&a, &b) { lonely.plane.drops(.deviceRefused) == 1 }
        let frames = lonely.events().filter { if case .controlFrame = $0 { true } else { false } }
        let padded = [1, 2, 3] + [UInt8](repeating: 0, count: 13)
        #expect(frames == [.controlFrame(peer: Tunnel.keyA, padded, from: tunnel.a.address)])
    }

    @Test(
        "A packet is reported with its TCP ports only if its peer is sampled",
        arguments: [false, true], [false, true])
    func samplesPackets(isSampled: Bool, isTCP: Bool) throws {
        let tunnel = try Tunnel()
        var peer = tunnel.peerOfA
        peer.isSampled = isSampled
        tunnel.a.plane.publish(ForwardingSnapshot(peers: [peer]))
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        for _ in 0..<3 { tunnel.a.submit(PacketTemplate(isTCP: isTCP).packet(pattern(50))) }
        run(&a, &b) { tunnel.b.plane.traffic(with: Tunnel.keyA).receivedPackets == 3 }
        let sample = DataPlaneEvent.packetSampled(
            peer: Tunnel.keyB, tcpPorts: isTCP ? [1000, 2000] : [])
        #expect(tunnel.a.events() == (isSampled ? [sample] : []))
    }

    @Test("Packets wait for a session, request it once, and are then sent in order")
    func packetsQueueUntilSession() throws {
        let tunnel = try Tunnel()
        var without = tunnel.peerOfA
        without.sending = nil
        tunnel.a.plane.publish(ForwardingSnapshot(peers: [without]))
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        let packets = (0..<5).map { PacketTemplate(isTCP: false).packet(pattern(50, seed: $0)) }
        for packet in packets {
            tunnel.a.submit(packet)
            _ = a.round()
        }
        #expect(tunnel.a.events() == [.sessionWanted(peer: Tunnel.keyB)])
        tunnel.a.plane.publish(ForwardingSnapshot(peers: [tunnel.peerOfA]))
        var received: [[UInt8]] = []
        run(&a, &b) {
            while let (header, packet) = tunnel.b.take() {
                #expect(header[1] == 5 || header[1] == 0)
                received.append(packet)
            }
            return tunnel.b.plane.traffic(with: Tunnel.keyA).receivedPackets == 5
        }
        let payload = packets.flatMap { $0[28...] }
        while let (_, packet) = tunnel.b.take() { received.append(packet) }
        #expect(received.flatMap { $0[28...] } == payload)
    }

    @Test("Queued packets are bounded per peer and in total")
    func queuedPacketsAreBounded() throws {
        let plane = try Endpoint()
        let peers = (0..<20).map { index in
            ForwardingPeer(
                key: StaticPublicKey(Bytes32(word0: UInt64(index), word1: 1, word2: 0, word3: 0)),
                prefixes: [IPPrefix(host: .v4(0x0A00_0100 + UInt32(index)))])
        }
        plane.plane.publish(ForwardingSnapshot(peers: peers))
        var worker = plane.plane.makeWorker()
        var total = 0
        for index in 0..<20 {
            for _ in 0..<100 {
                var packet = PacketTemplate(isTCP: false).packet([1])
                packet[18] = 1
                packet[19] = UInt8(index)
                plane.submit(packet)
                _ = worker.round()
                total += 1
            }
        }
        let wanted = plane.events()
        #expect(wanted.count == 20, "a peer that came late is asked for too")
        let dropped = Int(plane.plane.drops(.waitingQueueFull))
        #expect(total - dropped <= 512 && total - dropped > 256)
        // The oldest queues were evicted for the last peer, which is still subject to the per-peer
        // limit.
        let target = try UDPSocket(port: 0)
        let (session, _) = sessionPair(at: SystemClock.boot())
        var answered = peers
        answered[19].sending = session
        answered[19].endpoint = SocketAddress(ip: .v4(0x7F00_0001), port: target.port)
        plane.plane.publish(ForwardingSnapshot(peers: answered))
        _ = worker.round()
        #expect(session.activity.messagesSent == 64)
        #expect(receives(target))
    }

    @Test("An endpoint roams only on an authenticated, non-replayed packet")
    func roaming() throws {
        let tunnel = try Tunnel()
        let elsewhere = try UDPSocket(port: 0)
        let socketAddress = SocketAddress(ip: .v4(0x7F00_0001), port: elsewhere.port)
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        let now = SystemClock.boot()
        let packet = try #require(tunnel.sessionA.seal(PacketTemplate().packet([1]), at: now))
        var forged = packet
        forged[30] ^= 1
        elsewhere.send(forged, to: tunnel.b.address)
        run(&a, &b) { tunnel.b.plane.drops(.notAuthentic) == 1 }
        #expect(tunnel.b.events().isEmpty)
        elsewhere.send(packet, to: tunnel.b.address)
        run(&a, &b) { tunnel.b.take() != nil }
        #expect(tunnel.b.events() == [.endpointMoved(peer: Tunnel.keyA, socketAddress)])
        // A replay from a third address does not move the endpoint.
        tunnel.a.plane.send(datagram: packet, to: tunnel.b.address)
        run(&a, &b) { tunnel.b.plane.drops(.replayed) == 1 }
        #expect(tunnel.b.events().isEmpty)
        // An unrelated snapshot keeps the roamed endpoint, and a new endpoint serial overrides it.
        tunnel.publish()
        tunnel.b.submit(PacketTemplate(source: 2, destination: 1).packet([1]))
        for _ in 0..<100 { _ = b.round() }
        #expect(receives(elsewhere))
        var asserted = tunnel.peerOfB
        asserted.endpointSerial = 1
        tunnel.b.plane.publish(ForwardingSnapshot(peers: [asserted]))
        tunnel.b.submit(PacketTemplate(source: 2, destination: 1).packet([1]))
        run(&a, &b) { tunnel.a.take() != nil }
        #expect(!receives(elsewhere))
    }

    func receives(_ socket: UDPSocket) -> Bool {
        var bytes = [UInt8](repeating: 0, count: 2048)
        return recv(socket.descriptor, &bytes, bytes.count, Int32(MSG_DONTWAIT)) > 0
    }

    @Test("A responder reports the first packet on a newer session")
    func confirmation() throws {
        let tunnel = try Tunnel()
        let (initiator, responder) = sessionPair(at: SystemClock.boot(), base: 0x2000)
        var peer = tunnel.peerOfB
        peer.receiving.append(responder)
        tunnel.b.plane.publish(ForwardingSnapshot(peers: [peer]))
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        for _ in 0..<3 {
            let keepalive = try #require(initiator.seal([], at: SystemClock.boot()))
            tunnel.a.plane.send(datagram: keepalive, to: tunnel.b.address)
        }
        run(&a, &b) { tunnel.b.plane.traffic(with: Tunnel.keyA).receivedPackets == 3 }
        let confirmed = DataPlaneEvent.sessionConfirmed(
            peer: Tunnel.keyA, localIndex: responder.localIndex)
        #expect(tunnel.b.events() == [confirmed])
        peer.sending = responder
        tunnel.b.plane.publish(ForwardingSnapshot(peers: [peer]))
        let more = try #require(initiator.seal([], at: SystemClock.boot()))
        tunnel.a.plane.send(datagram: more, to: tunnel.b.address)
        run(&a, &b) { tunnel.b.plane.traffic(with: Tunnel.keyA).receivedPackets == 4 }
        #expect(tunnel.b.events().isEmpty)
    }

    @Test("Handshakes, envelopes and KRPC reach the control thread with their source")
    func control() throws {
        let tunnel = try Tunnel()
        var a = tunnel.a.plane.makeWorker()
        var b = tunnel.b.plane.makeWorker()
        let header: (UInt8) -> [UInt8] = { [$0, 0, 0, 0] }
        let wanted: [[UInt8]] = [
            header(1) + pattern(144), header(2) + pattern(88), header(3) + pattern(60),
            header(5) + pattern(144), header(6) + pattern(88), [0xEB, 0x56, 1, 1] + pattern(60),
            [0xEB, 0x56, 1, 8] + pattern(8),
            Array("d1:ae".utf8),
        ]
        let unwanted: [[UInt8]] = [
            header(1) + pattern(143), header(2) + pattern(89), header(3) + pattern(61),
            header(7) + pattern(144), [1, 0, 0, 1] + pattern(144), [0xEB, 0x56, 1, 1],
            Array("d1:a".utf8), [], [4], header(4) + pattern(20),
        ]
        for datagram in wanted + unwanted {
            tunnel.a.plane.send(datagram: datagram, to: tunnel.b.address)
        }
        run(&a, &b) { tunnel.b.plane.drops(.unrecognized) >= UInt64(unwanted.count - 1) }
        let expected = wanted.map { DataPlaneEvent.datagram($0, from: tunnel.a.address) }
        #expect(tunnel.b.events() == expected)
    }

    @Test("One burst of handshakes from a source passes, and the rest is counted as dropped")
    func handshakeBurst() throws {
        let tunnel = try Tunnel()
        var b = tunnel.b.plane.makeWorker()
        let source = try UDPSocket(port: 0)
        let initiation: [UInt8] = [1, 0, 0, 0] + [UInt8](repeating: 7, count: 144)
        for _ in 0..<400 { source.send(initiation, to: tunnel.b.address) }
        var taken = 0
        var dropped: Int { Int(tunnel.b.plane.drops(.controlRingFull)) }
        let limit = SystemClock.bootNanoseconds() + 20_000_000_000
        // Once sampling starts, the datagrams that the kernel drops are not counted.
        while taken + dropped < 400, b.gate.shift == 0, SystemClock.bootNanoseconds() < limit {
            while b.round() {}
            taken += tunnel.b.events().count
        }
        #expect(taken >= 256)
        #expect(taken + dropped == 400 || b.gate.shift > 0)
        #expect(dropped > 0)
    }
}
