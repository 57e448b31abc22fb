import CoreInputs
import DNS
import MeshBase
import NetAddress
import Testing

@Suite("Multicast DNS discovery")
struct DiscoveryTests {
    @Test("A new node discovers an existing node within 300 ms")
    func discoversNodeWithin300Milliseconds() throws {
        var link = DiscoveryLink()
        link.start()
        link.run(.seconds(10))
        let started = link.now
        link.start()
        link.run(.milliseconds(300))
        let service = try #require(link.found[1].first, "found nothing in 300 ms")
        #expect(service.instance == link.nodes[0].instance)
        #expect(service.port == 4000)
        #expect(service.texts == [Array("n=0".utf8)])
        #expect(
            service.addresses == [
                SocketAddress(ip: DiscoveryLink.address(0), port: 4000),
                SocketAddress(ip: DiscoveryLink.linkLocal(0), port: 4000, scope: 2),
            ])
        #expect(link.now - started == .milliseconds(300))
        // The existing node discovers the new one from its probes, before the announcement.
        link.run(.milliseconds(300))
        #expect(link.found[0].first?.port == 4001)
    }

    @Test("Nodes that start at about the same time discover each other")
    func nodesThatStartTogetherFindEachOther() {
        for gap in [0, 10, 150, 400, 700, 900, 1500] {
            var link = DiscoveryLink()
            link.start()
            link.run(.milliseconds(gap))
            link.start()
            link.run(.milliseconds(500))
            let isKnown = !link.found[0].isEmpty || !link.found[1].isEmpty
            #expect(isKnown, "a start \(gap) ms later: nobody knows anybody")
            link.run(.seconds(3))
            #expect(link.found[0].count == 1 && link.found[1].count == 1, "gap \(gap) ms")
        }
    }

    @Test("A node does not discover itself")
    func nodeDoesNotDiscoverItself() {
        var link = DiscoveryLink()
        link.start()
        link.run(.seconds(200))
        #expect(link.found[0].isEmpty)
        #expect(link.drops.isEmpty)
    }

    @Test("Live services are refreshed before they expire, with little traffic")
    func refreshesLiveServices() {
        var link = DiscoveryLink()
        for _ in 0..<4 { link.start() }
        link.run(.seconds(20_000))
        for node in 0..<4 {
            #expect(link.found[node].count == 3)
            #expect(link.lost[node].isEmpty)
        }
        // Four nodes refreshing each other's 120 s records must not cause a storm.
        let perSecond = Double(link.wire.count) / 20_000
        #expect(perSecond < 1, "\(perSecond) datagrams a second")
    }

    @Test("On a crowded link, few nodes respond to a newcomer and none refreshes")
    func crowdedLink() {
        var link = DiscoveryLink()
        for _ in 0..<60 { link.start() }
        link.run(.seconds(100))
        link.wire = []
        link.run(.seconds(200))
        #expect(link.wire.count < 120)
        link.wire = []
        let newcomer = link.start()
        link.run(.milliseconds(200))
        #expect((3..<45).contains(link.found[newcomer].count))
    }

    @Test("A node that restarts often counts as one member")
    func restartingNodeCountsOnce() {
        var link = DiscoveryLink()
        for _ in 0..<2 { link.start() }
        for run in 0..<12 {
            link.nodes[1] = LocalDiscovery(
                configuration: LocalDiscoveryConfiguration(
                    serviceType: DiscoveryLink.serviceType, port: 4001,
                    texts: [Array("n=\(run)".utf8)]),
                random: &link.random)
            var actions: [LocalDiscoveryAction] = []
            withCoreContext(at: link.now, random: &link.random, into: &actions) {
                link.nodes[1].setInterfaces([DiscoveryLink.interface(1)], &$0)
            }
            link.perform(actions, by: 1)
            link.run(.seconds(3))
        }
        #expect(link.found[0].count >= 12 && link.nodes[0].memberCount == 1)
    }

    @Test("A service is lost one second after its goodbye")
    func goodbyeExpiresServiceAfterOneSecond() {
        var link = DiscoveryLink()
        link.start()
        link.start()
        link.run(.seconds(10))
        var actions: [LocalDiscoveryAction] = []
        let instance = link.nodes[0].instance
        withCoreContext(into: &actions) { link.nodes[0].shutDown(&$0) }
        link.perform(actions, by: 0)
        link.run(.seconds(2))
        #expect(link.lost[1] == [instance])
    }

    @Test("An unreachable service is lost when its records expire")
    func unreachableServiceExpires() {
        var link = DiscoveryLink()
        link.start()
        link.start()
        link.run(.seconds(10))
        link.isCut = { from, _ in from == 0 }
        link.run(.seconds(100))
        #expect(link.lost[1].isEmpty)
        link.run(.seconds(25))
        #expect(link.lost[1] == [link.nodes[0].instance])
        link.isCut = { _, _ in false }
        link.run(.seconds(4_000))
        #expect(link.found[1].count == 2, "found again after the link healed")
    }

    @Test("A service's new addresses replace its old ones")
    func changedAddressesAreReported() {
        var link = DiscoveryLink()
        link.start()
        link.start()
        link.run(.seconds(10))
        var moved = DiscoveryLink.interface(0)
        moved.addresses = [.v4(0xC0A8_0163)]
        link.setInterfaces([moved], of: 0)
        link.run(.seconds(3))
        let addresses = link.found[1].last?.addresses ?? []
        #expect(addresses.contains(SocketAddress(ip: .v4(0xC0A8_0163), port: 4000)))
        #expect(!addresses.contains(SocketAddress(ip: DiscoveryLink.address(0), port: 4000)))
    }

    @Test("Adding a link does not interrupt responses, and removing it sends nothing")
    func linkChangesDoNotDisruptResponses() {
        var link = DiscoveryLink()
        link.start()
        link.run(.seconds(10))
        let container = DiscoveryInterface(
            index: 9, addresses: [.v6(0xFE80_0000_0000_0000, 99)], prefixes: [])
        link.wire = []
        link.setInterfaces([DiscoveryLink.interface(0), container], of: 0)
        // The existing link is still served while the new one is probed.
        let question = link.question(DiscoveryLink.serviceType, .ptr)
        link.receive(question.encoded(), from: link.outsider, at: 0)
        link.run(.milliseconds(150))
        #expect(link.wire.contains { $0.message.answers.map(\.type) == [.ptr] })
        link.run(.seconds(10))
        #expect(link.wire.contains { !$0.message.authorities.isEmpty })
        link.wire = []
        link.setInterfaces([DiscoveryLink.interface(0)], of: 0)
        link.run(.seconds(2))
        #expect(link.wire.isEmpty)
    }

    @Test("A rejected service is not reported again")
    func rejectedServiceIsNotReportedAgain() {
        var link = DiscoveryLink()
        link.start()
        link.start()
        link.run(.seconds(10))
        link.nodes[1].reject(link.nodes[0].instance)
        let reports = link.found[1].count
        link.run(.seconds(500))
        #expect(link.found[1].count == reports)
    }
}
