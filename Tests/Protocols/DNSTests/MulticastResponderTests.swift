import DNS
import MeshBase
import NetAddress
import Testing

@Suite("Multicast DNS responder")
struct ResponderTests {
    private var link = DiscoveryLink()

    init() {
        link.start()
        link.run(.seconds(30))
        link.wire = []
    }

    private mutating func ask(
        _ message: DNSMessage, from source: SocketAddress? = nil,
        for duration: Duration = .seconds(1)
    ) -> [DiscoveryLink.Sent] {
        link.wire = []
        link.receive(message.encoded(), from: source ?? link.outsider, at: 0)
        link.run(duration)
        return link.wire.filter(\.message.isResponse)
    }

    @Test("A PTR query gets the SRV, TXT and address records as additional records")
    mutating func ptrResponseHasAdditionalRecords() throws {
        let answers = ask(link.question(DiscoveryLink.serviceType, .ptr))
        #expect(answers.count == 1)
        let answer = try #require(answers.first)
        #expect(answer.destination == .multicast(interface: 2, family: .ipv4))
        #expect(answer.message.id == 0)
        #expect(answer.message.flags == [.response, .authoritative])
        #expect(answer.message.questions.isEmpty)
        #expect(answer.message.answers.map(\.type) == [.ptr])
        #expect(answer.message.answers.map(\.recordClass) == [.internet])
        #expect(answer.message.additionals.map(\.type) == [.srv, .txt, .a, .aaaa])
        #expect(answer.message.additionals.allSatisfy { $0.recordClass.isMarked })
        #expect(answer.message.answers.map(\.ttl) == [4500])
    }

    @Test("Service type enumeration lists the service type")
    mutating func serviceTypesAreListed() throws {
        let name = try #require(DNSName("_services._dns-sd._udp.local"))
        let answers = ask(link.question(name, .ptr))
        #expect(answers.first?.message.answers.map(\.data) == [.ptr(DiscoveryLink.serviceType)])
    }

    @Test("A known answer with at least half its TTL left is suppressed")
    mutating func knownAnswersAreNotRepeated() {
        var message = link.question(DiscoveryLink.serviceType, .ptr)
        let pointer = RecordData.ptr(link.nodes[0].instance)
        message.answers = [ResourceRecord(DiscoveryLink.serviceType, pointer, ttl: 2250)]
        #expect(ask(message).isEmpty)
        message.answers[0].ttl = 2249
        #expect(ask(message).count == 1)
    }

    @Test("A query with the TC bit waits for more known answers")
    mutating func tcBitWaitsForKnownAnswers() {
        var message = link.question(DiscoveryLink.serviceType, .ptr)
        message.flags = .truncated
        link.receive(message.encoded(), from: link.outsider, at: 0)
        link.run(.milliseconds(200))
        var rest = DNSMessage()
        rest.answers = [
            ResourceRecord(DiscoveryLink.serviceType, .ptr(link.nodes[0].instance), ttl: 4500)
        ]
        #expect(ask(rest).isEmpty)
        #expect(ask(message).count == 1)
    }

    @Test("A record is multicast at most once per second")
    mutating func recordIsMulticastOnceASecond() {
        let message = link.question(DiscoveryLink.serviceType, .ptr)
        _ = ask(message, for: .milliseconds(130))
        let first = link.wire.first?.at
        let again = ask(message, for: .seconds(2))
        #expect(again.count == 1)
        if let first, let second = again.first?.at { #expect(second - first >= .seconds(1)) }
        // A query that allows a unicast response is not delayed.
        let unicast = ask(
            link.question(DiscoveryLink.serviceType, .ptr, unicast: true), for: .milliseconds(10))
        #expect(unicast.map(\.destination) != [.multicast(interface: 2, family: .ipv4)])
    }

    @Test("A query from another port gets a legacy unicast response")
    mutating func legacyQueryGetsUnicastResponse() throws {
        var message = link.question(DiscoveryLink.serviceType, .ptr)
        message.id = 0x4242
        let source = SocketAddress(ip: .v4(0xC0A8_01C8), port: 40_000)
        let answers = ask(message, from: source, for: .milliseconds(1))
        let answer = try #require(answers.first)
        #expect(answer.destination == .unicast(source, interface: 2))
        #expect(answer.message.id == 0x4242)
        #expect(answer.message.questions == message.questions)
        let records = answer.message.answers + answer.message.additionals
        #expect(records.allSatisfy { $0.ttl <= 10 && !$0.recordClass.isMarked })
    }

    @Test("Queries for other names or types are ignored")
    mutating func ignoresUnrelatedQueries() throws {
        let other = try #require(DNSName("_other._udp.local"))
        #expect(ask(link.question(other, .ptr)).isEmpty)
        #expect(ask(link.question(link.nodes[0].instance, .a)).isEmpty)
        #expect(ask(link.question(DiscoveryLink.serviceType, .srv)).isEmpty)
    }

    @Test("A name conflict makes the responder probe and announce a new name")
    mutating func conflictTriggersRename() {
        let old = link.nodes[0].instance
        var message = DNSMessage(flags: [.response, .authoritative])
        message.answers = [
            ResourceRecord(
                old, .srv(ServiceLocation(port: 9, target: DiscoveryLink.serviceType)), ttl: 120,
                recordClass: RecordClass.internet.marked)
        ]
        link.receive(message.encoded(), from: link.outsider, at: 0)
        let new = link.nodes[0].instance
        #expect(new != old)
        link.wire = []
        link.run(.seconds(3))
        let probes = link.wire.filter { !$0.message.authorities.isEmpty }
        #expect(probes.count == 6, "three on each family")
        #expect(
            link.wire.contains { sent in
                sent.message.answers.contains { $0.data == .ptr(new) }
            })
    }

    @Test("Two nodes that choose the same name end up with different names")
    func resolvesSimultaneousNameConflict() {
        var link = DiscoveryLink()
        link.start(seed: 1)
        link.start(seed: 1)
        #expect(link.nodes[0].instance == link.nodes[1].instance)
        link.run(.seconds(10))
        #expect(link.nodes[0].instance != link.nodes[1].instance)
        #expect(link.found[0].last?.instance == link.nodes[1].instance)
        #expect(link.found[1].last?.instance == link.nodes[0].instance)
    }
}
