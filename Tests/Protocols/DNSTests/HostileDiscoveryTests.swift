import DNS
import MeshBase
import NetAddress
import Prerequisites
import Testing

@Suite("Multicast DNS with hostile input")
struct HostileDiscoveryTests {
    @Test("Rejected datagrams do not change the state")
    func rejectedDatagramsChangeNoState() throws {
        var link = DiscoveryLink()
        link.start()
        link.start()
        link.run(.seconds(10))
        let before = link.snapshot(0)
        let query = link.question(DiscoveryLink.serviceType, .ptr).encoded()
        var response = DNSMessage(flags: [.response, .authoritative])
        response.answers = [
            ResourceRecord(
                link.nodes[0].instance, .txt([[1]]), ttl: 9,
                recordClass: RecordClass.internet.marked)
        ]
        link.receive([], from: link.outsider, at: 0)
        link.receive(Array(query.dropLast()), from: link.outsider, at: 0)
        let beyond = SocketAddress(ip: .v4(0x0808_0808), port: 5353)
        link.receive(query, from: beyond, at: 0, toGroup: false)
        let port = SocketAddress(ip: .v4(0xC0A8_01C8), port: 40_000)
        link.receive(response.encoded(), from: port, at: 0)
        #expect(link.drops == [.malformed, .malformed, .offLink, .wrongSource])
        #expect(link.snapshot(0).changes(since: before) == [])
    }

    /// Services that replay a member's TXT record are not rejected.
    @Test(
        "A flood of services stays within the limit, and a member is still discovered",
        arguments: [true, false]) func floodOfServicesIsBounded(areRejected: Bool) throws
    {
        var link = DiscoveryLink()
        link.start()
        link.run(.seconds(5))
        for number in 0..<400 {
            let host = try #require(DNSName("h\(number).local"))
            let instance = try #require(
                DiscoveryLink.serviceType.prepending(Array("flood\(number)".utf8)))
            var message = DNSMessage(flags: [.response, .authoritative])
            message.answers = [
                ResourceRecord(DiscoveryLink.serviceType, .ptr(instance), ttl: 4500),
                ResourceRecord(
                    instance, .srv(ServiceLocation(port: 1, target: host)), ttl: 4500),
                ResourceRecord(instance, .txt([[]]), ttl: 4500),
                ResourceRecord(host, .address(.v4(0xC0A8_01C8)), ttl: 4500),
            ]
            link.receive(message.encoded(), from: link.outsider, at: 0)
        }
        #expect(link.found[0].count - link.lost[0].count == MulticastBrowser.maximumServices)
        for service in link.found[0] where areRejected { link.nodes[0].reject(service.instance) }
        link.start()
        link.run(.seconds(3))
        #expect(link.found[0].last?.port == 4001)
    }

    /// Floods the table with bare PTR records whose TTL is decades.
    @Test("Unresolved services are evicted to make room for members", .needsReleaseBuild)
    func evictsUnresolvedServices() throws {
        var link = DiscoveryLink()
        link.start()
        link.run(.seconds(5))
        for number in 0..<400 {
            let instance = try #require(
                DiscoveryLink.serviceType.prepending(Array("ghost\(number)".utf8)))
            var message = DNSMessage(flags: [.response, .authoritative])
            message.answers = [
                ResourceRecord(DiscoveryLink.serviceType, .ptr(instance), ttl: .max / 2)
            ]
            link.receive(message.encoded(), from: link.outsider, at: 0)
        }
        link.start()
        link.run(.seconds(3))
        #expect(link.found[0].map(\.port) == [4001])
        #expect(link.lost[0].isEmpty)
    }

    @Test("Receiving mutated messages never traps")
    func mutatedMessagesNeverTrap() {
        var link = DiscoveryLink()
        link.start()
        link.start()
        link.run(.seconds(3))
        let corpus = link.wire.map { $0.message.encoded() }
        var random = SeededGenerator(seed: 11)
        for round in 0..<1_500 {
            var bytes = corpus[round % corpus.count]
            for _ in 0...Int.random(in: 0..<5, using: &random) {
                let position = Int.random(in: 0..<bytes.count, using: &random)
                bytes[position] = UInt8.random(in: 0...255, using: &random)
            }
            link.receive(bytes, from: link.outsider, at: 0)
            if round.isMultiple(of: 100) { link.run(.milliseconds(50)) }
        }
        link.isCut = { _, _ in false }
        link.run(.seconds(10))
    }
}
