import Cryptography
import DataPlane
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Prerequisites
import Testing
import WireGuard

/// A node at address 1 that routes address 9 to one of two machines. Address 3 is its guest.
private final class Client {
    static let keys = [0xA, 0xB, 0xC].map {
        StaticPublicKey(Bytes32(word0: $0, word1: 0, word2: 0, word3: 0))
    }
    static let guest = 2

    let end: Endpoint
    private let remote: Endpoint
    private let sessions: [(own: TransportSession, peer: TransportSession)]
    private var worker: PacketWorker
    /// The last packet that the node wrote to its interface.
    private(set) var written: [UInt8]?

    init(flowFile: String? = nil) throws {
        let end = try Endpoint(flowFile: flowFile)
        self.end = end
        remote = try Endpoint()
        sessions = ([0x1000, 0x2000, 0x3000] as [UInt32]).map {
            sessionPair(at: SystemClock.boot(), base: $0)
        }
        worker = end.plane.makeWorker()
    }

    /// - Parameter ports: `nil` for a subnet, whose keepers are also standby routers.
    func route(
        via nextHop: Int?, keepers: [Int] = [0, 1], movesFlows: Bool = true, isLocal: Bool = false,
        ports: AnycastRoute.Ports? = AnycastRoute.Ports(tcp: [2000], udp: [2000])
    ) {
        let shared = prefixes("10.0.0.9/32", "fd00::9/128")
        var peers = sessions.indices.map {
            ForwardingPeer(
                key: Self.keys[$0], endpoint: remote.address, sending: sessions[$0].own,
                receiving: [sessions[$0].own])
        }
        if let nextHop { peers[nextHop].prefixes = shared }
        for keeper in keepers where ports == nil && keeper != nextHop {
            peers[keeper].standbyPrefixes = shared
        }
        peers[Self.guest].isGuest = true
        peers[Self.guest].prefixes = prefixes("10.0.0.3/32", "fd00::3/128")
        peers[Self.guest].guestDestinations = shared
        let routes = shared.map {
            AnycastRoute(
                $0, keepers: keepers.map { Self.keys[$0] }, movesFlows: movesFlows,
                isLocal: isLocal, ports: ports)
        }
        end.plane.publish(ForwardingSnapshot(peers: peers, anycastRoutes: routes))
        _ = worker.round()
    }

    /// Routes the address to each of `count` other machines, which then leave the mesh.
    func meetRouters(_ count: UInt64) {
        let shared = prefixes("10.0.0.9/32")
        for first in stride(from: 0, to: count, by: 100) {
            let peers = (first..<first + 100).map { number in
                var peer = ForwardingPeer(
                    key: StaticPublicKey(
                        Bytes32(word0: 0x100 + number, word1: 0, word2: 0, word3: 0)),
                    endpoint: remote.address, sending: nil, receiving: [])
                peer.standbyPrefixes = shared
                return peer
            }
            let route = AnycastRoute(
                shared[0], keepers: [], movesFlows: true, isLocal: false, ports: nil)
            end.plane.publish(ForwardingSnapshot(peers: peers, anycastRoutes: [route]))
            _ = worker.round()
        }
    }

    /// Hands the node a packet from a peer or the interface, and returns the peer that it went to.
    @discardableResult
    func pass(_ packet: [UInt8], from sender: Int? = nil) throws -> Int? {
        let before = Self.keys.map(end.plane.traffic)
        if let sender {
            let sealed = try #require(sessions[sender].peer.seal(packet, at: SystemClock.boot()))
            remote.plane.send(datagram: sealed, to: end.address)
        } else {
            end.submit(packet)
        }
        let limit = SystemClock.boot() + .seconds(20)
        while !worker.round() { try #require(SystemClock.boot() < limit) }
        written = end.take()?.packet
        let after = Self.keys.map(end.plane.traffic)
        return after.indices.first { after[$0].sentPackets > before[$0].sentPackets }
    }
}

private struct Flow {
    var isIPv6 = false
    var isTCP = true
    var source: UInt8 = 1
    var ports = (1000, 2000)

    var first: [UInt8] { request(flags: 0x02) }
    var next: [UInt8] { request(flags: 0x10) }
    var reply: [UInt8] { reply(flags: 0x10) }

    private func request(flags: UInt8) -> [UInt8] {
        PacketTemplate(
            isIPv6: isIPv6, isTCP: isTCP, source: source, destination: 9, ports: ports, flags: flags
        ).packet([])
    }

    func reply(flags: UInt8) -> [UInt8] {
        PacketTemplate(
            isIPv6: isIPv6, isTCP: isTCP, source: 9, destination: source, ports: (ports.1, ports.0),
            flags: flags
        ).packet([1])
    }
}

@Suite("Flows on anycast routes")
struct AnycastTests {
    @Test(
        "A flow stays with its machine, which may send only that flow's replies",
        arguments: [false, true], [false, true])
    func flowStays(isIPv6: Bool, isTCP: Bool) throws {
        let client = try Client()
        let old = Flow(isIPv6: isIPv6, isTCP: isTCP)
        let new = Flow(isIPv6: isIPv6, isTCP: isTCP, ports: (1001, 2000))
        client.route(via: 0)
        #expect(try client.pass(old.first) == 0)
        client.route(via: 1)
        #expect(try client.pass(new.first) == 1)
        #expect(try client.pass(old.next) == 0)
        try client.pass(old.reply, from: 0)
        #expect(client.written == old.reply)
        try client.pass(new.reply, from: 0)
        #expect(client.written == nil && client.end.plane.drops(.wrongSource) == 1)
        #expect(try client.pass(old.first) == (isTCP ? 1 : 0), "a SYN starts a new connection")
    }

    @Test("A machine that is no keeper loses its flows, which wait until the next hop takes them")
    func flowMoves() throws {
        let (client, flow) = (try Client(), Flow())
        client.route(via: 0, ports: nil)
        try client.pass(flow.first)
        client.route(via: 1, keepers: [1], movesFlows: false, ports: nil)
        #expect(try client.pass(flow.next) == nil && client.written == nil)
        try client.pass(flow.reply, from: 0)
        #expect(client.written == nil)
        client.route(via: 1, keepers: [1], ports: nil)
        #expect(try client.pass(flow.next) == 1)
        client.route(via: 0, ports: nil)
        #expect(try client.pass(flow.next) == 1)
    }

    @Test(
        "A flow from the subnet returns through the router that sent it", arguments: [false, true])
    func inboundFlow(isTCP: Bool) throws {
        let (client, flow) = (try Client(), Flow(isTCP: isTCP))
        client.route(via: 0, ports: nil)
        try client.pass(flow.reply(flags: 0x02), from: 1)
        #expect(try client.pass(flow.next) == 1)
    }

    @Test("Fragments and ICMP errors follow their flow")
    func fragmentsAndErrors() throws {
        let (client, flow) = (try Client(), Flow(isTCP: false))
        func fragment(_ packet: [UInt8], field: Int) -> [UInt8] {
            Array(packet[..<6]) + big16(field) + Array(packet[8...])
        }
        func icmpError(about packet: [UInt8]) -> [UInt8] {
            let header: [UInt8] = [0x45, 0] + big16(28 + packet.count) + [0, 0, 0, 0, 64, 1, 0, 0]
            let addresses = Array(packet[16..<20]) + Array(packet[12..<16])
            return header + addresses + [3, 3, 0, 0, 0, 0, 0, 0] + packet
        }
        client.route(via: 0)
        try client.pass(flow.first)
        client.route(via: 1)
        for field in [0x2000, 100] {
            try client.pass(fragment(flow.reply, field: field), from: 0)
            #expect(client.written != nil)
            #expect(try client.pass(fragment(flow.next, field: field)) == 0)
        }
        #expect(try client.pass(icmpError(about: flow.reply)) == 0)
        try client.pass(icmpError(about: flow.next), from: 0)
        #expect(client.written != nil)
        try client.pass(icmpError(about: Flow(isTCP: false, ports: (7, 2000)).next), from: 0)
        #expect(client.written == nil)
    }

    @Test("A guest's flows stay with a peer or with this machine")
    func guestFlows() throws {
        let client = try Client()
        let (remote, local) = (Flow(source: 3), Flow(source: 3, ports: (1001, 2000)))
        client.route(via: 0)
        #expect(try client.pass(remote.first, from: Client.guest) == 0)
        client.route(via: nil, isLocal: true)
        #expect(try client.pass(local.first, from: Client.guest) == nil)
        client.route(via: 1)
        #expect(try client.pass(remote.next, from: Client.guest) == 0)
        #expect(try client.pass(remote.reply, from: 0) == Client.guest)
        #expect(try client.pass(local.next, from: Client.guest) == nil)
        #expect(client.written == local.next)
    }

    @Test("A Service refuses a port that it lacks", arguments: [false, true])
    func wrongPort(isLocal: Bool) throws {
        let client = try Client()
        client.route(via: isLocal ? nil : 0, isLocal: isLocal)
        #expect(try client.pass(Flow(ports: (1000, 443)).first) == nil)
        let reset = try #require(client.written)
        #expect(reset[33] == 0x14 && transportChecksum(reset) == 0)
        #expect(try client.pass(Flow(isTCP: false, ports: (1000, 443)).first) == nil)
        #expect(client.written.map { Array($0[20..<22]) } == [3, 3])
        let fromGuest = Flow(source: 3, ports: (1000, 443)).first
        #expect(try client.pass(fromGuest, from: Client.guest) == Client.guest)
        client.route(via: 0, ports: AnycastRoute.Ports(isComplete: false))
        #expect(try client.pass(Flow(ports: (1000, 443)).first) == 0)
    }

    @Test("A Service without ready machines refuses only new connections")
    func noReadyMachine() throws {
        let (client, flow) = (try Client(), Flow())
        client.route(via: 0)
        try client.pass(flow.first)
        client.route(via: nil, movesFlows: false, ports: AnycastRoute.Ports())
        #expect(try client.pass(flow.next) == 0)
        try client.pass(flow.reply, from: 0)
        #expect(client.written == flow.reply)
        #expect(try client.pass(Flow(ports: (1001, 2000)).first) == nil && client.written != nil)
    }

    @Test("Flows outlive the process in a file, and a damaged file is replaced")
    func restart() throws {
        var template = Array("/tmp/edgevpn-flows-XXXXXX".utf8CString)
        let descriptor = mkstemp(&template)
        let path = String(decoding: template.dropLast().map { UInt8($0) }, as: UTF8.self)
        defer { unlink(path) }
        #expect(write(descriptor, "damaged", 7) == 7)
        close(descriptor)
        let first = try Client(flowFile: path)
        first.route(via: 1)
        try first.pass(Flow().first)
        let second = try Client(flowFile: path)
        second.route(via: 0, keepers: [0], movesFlows: false)
        #expect(try second.pass(Flow().next) == nil && second.written == nil)
        second.route(via: 0)
        #expect(try second.pass(Flow().next) == 1)
    }

    @Test(
        "Flows are still pinned after more routers have come and gone than there are tags",
        .needsReleaseBuild)
    func tagsAreReused() throws {
        let (client, flow) = (try Client(), Flow())
        client.meetRouters(4_200)
        client.route(via: 0, ports: nil)
        try client.pass(flow.first)
        client.route(via: 1, ports: nil)
        #expect(try client.pass(flow.next) == 0)
    }

    @Test("A flood of new flows evicts no established connection", .needsReleaseBuild)
    func flood() throws {
        let client = try Client()
        let established = (1...100).map { Flow(source: 2, ports: ($0, 2000)) }
        client.route(via: 0, ports: nil)
        for flow in established {
            try client.pass(flow.first)
            try client.pass(flow.next)
        }
        client.route(via: 1, ports: nil)
        for number in 0..<2 * PinnedFlowTable.capacity {
            try client.pass(Flow(ports: (number & 0xFFFF, 1 + number >> 16)).first)
        }
        for flow in established { #expect(try client.pass(flow.next) == 0) }
    }
}
