import AccessPolicy
import Cryptography
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import WireGuard

/// A stand-in for an ICMP echo request or reply.
struct EchoPacket {
    var flow: UInt32
    var source: IPAddress
    var destination: IPAddress
    var isReply = false

    /// The first byte of an IPv4 header, which distinguishes a packet from a control frame.
    private static let marker: UInt8 = 0x45

    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 32)
        writer.write(Self.marker)
        writer.write(UInt8(isReply ? 1 : 0))
        writer.write(flow)
        for ip in [source, destination] { SocketAddress(ip: ip, port: 1).encode(into: &writer) }
        return writer.bytes
    }
}

extension EchoPacket {
    init?(decoding bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        guard (try? reader.readByte()) == Self.marker, let kind = try? reader.readByte(),
            let flow = try? reader.readUInt32(), let source = try? SocketAddress(from: &reader),
            let destination = try? SocketAddress(from: &reader)
        else { return nil }
        self.init(flow: flow, source: source.ip, destination: destination.ip, isReply: kind == 1)
    }
}

/// What a node has published for its packet threads.
struct SimulatedDataPlane {
    var snapshot = -1
    var peers: [ForwardingPeer] = []
    var anycastRoutes: [AnycastRoute] = []
    var filter: PacketFilter?
    /// A decrypted packet that has not been delivered yet.
    var received: (packet: EchoPacket, peer: ForwardingPeer)?
    /// The fragments that wait for their other half, by session and the first half's counter.
    private var fragments: [[UInt64]: [UInt8]] = [:]

    /// Returns a whole payload, or `nil` for the first of two fragments to arrive.
    mutating func reassemble(_ payload: [UInt8], session: UInt32, counter: UInt64) -> [UInt8]? {
        guard let kind = payload.first, kind & ~1 == Fragment.marker else { return payload }
        let isSecond = kind & 1 == 1
        let half = Array(payload.dropFirst(Fragment.headerCount))
        let key = [UInt64(session), isSecond ? counter &- 1 : counter]
        guard let other = fragments.removeValue(forKey: key) else {
            fragments[key] = half
            return nil
        }
        return isSecond ? other + half : half + other
    }

    /// Returns the peer with the longest prefix that contains the address.
    func peer(for address: IPAddress) -> ForwardingPeer? {
        var best: (length: Int, index: Int)?
        for index in peers.indices {
            for prefix in peers[index].prefixes
            where prefix.contains(address) && Int(prefix.length) > best?.length ?? -1 {
                best = (Int(prefix.length), index)
            }
        }
        return best.map { peers[$0.index] }
            ?? peers.first { $0.exitPrefixes.contains { $0.contains(address) } }
    }

    /// Replies pass, as they do with connection tracking.
    func allows(_ packet: EchoPacket) -> Bool {
        guard let filter, !packet.isReply else { return true }
        return filter.evaluator.allowsAny(
            from: filter.endpoint(at: packet.source), to: filter.endpoint(at: packet.destination),
            .ping)
    }
}

/// Carries application traffic by the nodes' forwarding tables, sessions and packet filters.
extension Simulation {
    /// Drops the packet if there is no session. The real packet threads would queue it.
    func send(_ packet: EchoPacket, from machine: SimulatedMachine) {
        refreshDataPlane(of: machine)
        guard let peer = machine.dataPlane.peer(for: packet.destination) else { return }
        guard machine.dataPlane.allows(packet) else {
            let denial = AccessDenial(
                direction: .outbound, source: packet.source, destination: packet.destination,
                service: .ping)
            return step(machine, .denied(denial))
        }
        defer { if peer.isSampled { step(machine, .packetSampled(peer.key, tcpPorts: [])) } }
        guard let endpoint = peer.endpoint,
            let datagram = peer.sending?.seal(
                packet.encoded, as: .packets, at: machine.clock.local(now))
        else { return step(machine, .sessionWanted(peer.key)) }
        let bytes =
            peer.channel == 0 ? datagram : RelayFrame.encapsulate(datagram, channel: peer.channel)
        network.transmit(bytes, from: machine, to: endpoint)
    }

    /// Pings twice per second, until the first machine of every pair has had a reply from the second.
    ///
    /// - Returns: how long that took; `nil` if it takes longer than `limit`.
    package func timeUntilPingsPass(_ pairs: [(Int, Int)], limit: Duration) -> Duration? {
        let start = now
        var waiting = pairs.map {
            (flow: UInt32.random(in: 1...UInt32.max, using: &random), pair: $0)
        }
        while !waiting.isEmpty {
            guard now - start <= limit else { return nil }
            for (flow, (near, far)) in waiting {
                guard let source = machines[near].withNode({ $0.ipv4 }),
                    let target = machines[far].withNode({ $0.ipv4 })
                else { continue }
                send(
                    EchoPacket(flow: flow, source: source, destination: target),
                    from: machines[near])
            }
            run(until: now + .milliseconds(500))
            waiting.removeAll { echoResponders[$0.flow]?.contains($0.pair.1) == true }
        }
        return now - start
    }

    /// Sends a packet to a member that does not reply to it.
    package func sendWithoutResponse(from index: Int, to member: NodeID) {
        let machine = machines[index]
        guard let source = machine.withNode({ $0.ipv4 }),
            let target = machine.withNode({ $0.members[member]?.ipv4 })
        else { return }
        send(EchoPacket(flow: 0, source: source, destination: target, isReply: true), from: machine)
    }

    /// A machine also replies for the subnets, guests and Internet hosts behind it.
    func receiveEcho(at machine: SimulatedMachine) {
        guard let (packet, peer) = machine.dataPlane.received.take() else { return }
        refreshDataPlane(of: machine)
        let sources = peer.prefixes + peer.standbyPrefixes + peer.exitPrefixes
        guard sources.contains(where: { $0.contains(packet.source) }),
            machine.dataPlane.allows(packet)
        else { return }
        if packet.isReply {
            echoReplies[packet.flow] = now
        } else if serves(packet.destination, machine) {
            echoResponders[packet.flow, default: []].insert(machine.index)
            let reply = EchoPacket(
                flow: packet.flow, source: packet.destination, destination: packet.source,
                isReply: true)
            send(reply, from: machine)
        }
    }

    private func serves(_ address: IPAddress, _ machine: SimulatedMachine) -> Bool {
        let time = machine.clock.local(now)
        return machine.withNode { $0.ipv4 } == address
            || machine.settings.offeredNetworks.contains { $0.contains(address) }
            || machine.settings.offersExit && !address.isPrivate
            || machine.withNode { $0.guestStatus(at: time) }?.contains {
                $0.server == machine.id && $0.addresses.contains(address)
            } == true
    }

    /// Like the runtime, this reads the node only after it has reported a change.
    func refreshDataPlane(of machine: SimulatedMachine) {
        guard machine.dataPlane.snapshot != machine.snapshots else { return }
        let former = machine.dataPlane.filter
        machine.dataPlane.snapshot = machine.snapshots
        machine.dataPlane.peers = machine.withNode { $0.forwarding } ?? []
        machine.dataPlane.anycastRoutes = machine.withNode { $0.anycastRoutes } ?? []
        machine.dataPlane.filter = machine.withNode { $0.packetFilter(reusing: former) }
    }

    /// Completes a handshake with a machine as a standard WireGuard client.
    func connectGuest(_ key: StaticPrivateKey, to machine: SimulatedMachine) {
        guard let server = machine.staticKey else { return }
        let (address, time) = (
            SocketAddress(ip: .v4(0xCB00_7105), port: 5_000), machine.clock.now(now)
        )
        var device = TunnelDevice(privateKey: key, lastTimestamp: nil)
        device.setPeer(TunnelPeerConfiguration(publicKey: server, endpoint: machine.address))
        var (requests, results) = ([TunnelAction](), [TunnelAction]())
        withCoreContext(at: time, random: &random, into: &requests) { device.connect(server, &$0) }
        for case .send(let initiation, _) in requests {
            let responses = inject(.datagram(initiation, from: address), into: machine.index)
            for case .send(let response, address) in responses {
                withCoreContext(at: time, random: &random, into: &results) {
                    device.receive(response, from: machine.address, &$0)
                }
            }
        }
        for case .useSession(_, let session) in results {
            step(machine, .sessionConfirmed(localIndex: session.remoteIndex))
        }
    }
}
