import MeshBase
import NetAddress
import PathDiscovery
import Testing

@Suite("Meetings")
struct MeetingTests {
    /// A node behind a NAT, and what it sends.
    private struct Site {
        var finder: PathFinder
        var random: SeededGenerator
        var now: BootInstant = BootInstant(nanoseconds: 1_000_000_000)
        var actions: [PathAction] = []
        let external: SocketAddress

        init(_ number: UInt8, hasRandomPorts: Bool = false) {
            random = SeededGenerator(seed: UInt64(number))
            finder = PathFinder(configuration: testConfiguration(number))
            finder.setCanOpenSockets(true)
            external = SocketAddress(ip: .v4(0x2D12_0002 + UInt32(number) << 8), port: 700)
            withCoreContext(at: now, random: &random, into: &actions) {
                finder.setDiscovered(external, hasRandomPorts: hasRandomPorts, endpoints: [], &$0)
            }
        }

        /// Returns this node's new request.
        mutating func ask(seeking members: Set<NodeID> = []) throws -> MeetingRequest {
            withCoreContext(at: now, random: &random, into: &actions) {
                finder.requestMeetings(seeking: members, &$0)
            }
            return try #require(requests.last)
        }

        mutating func read(_ request: MeetingRequest, isRotated: Bool = false, for span: Duration) {
            actions = []
            withCoreContext(at: now, random: &random, into: &actions) {
                finder.receive(request, isUnderRotatedSecret: isRotated, &$0)
            }
            let end = now + span
            var handled = 0
            while let due = finder.deadline, due <= end {
                now = max(now, due)
                withCoreContext(at: now, random: &random, into: &actions) { finder.timeout(&$0) }
                for case .socket(.openSocket(let id)) in actions.dropFirst(handled) {
                    withCoreContext(at: now, random: &random, into: &actions) {
                        finder.handle(.socketOpened(id, port: 9_000), &$0)
                    }
                }
                handled = actions.count
            }
            now = end
        }

        var requests: [MeetingRequest] {
            actions.compactMap { if case .signal(let request) = $0 { request } else { nil } }
        }

        /// The destinations of the datagrams that would arrive.
        var knocks: [SocketAddress] {
            actions.compactMap {
                switch $0 {
                case .send(_, let target), .socket(.send(_, _, let target, nil)): target
                default: nil
                }
            }
        }

        var openSockets: Int {
            actions.reduce(0) {
                switch $1 {
                case .socket(.openSocket): $0 + 1
                case .socket(.closeSocket): $0 - 1
                default: $0
                }
            }
        }
    }

    @Test("A node only opens its NAT until the other node has replied")
    func openersComeFirst() throws {
        var (anna, bert) = (Site(1), Site(2))
        bert.read(try anna.ask(), for: .seconds(30))
        #expect(bert.knocks == [])
        #expect(bert.actions.contains { if case .sendWithTTL = $0 { true } else { false } })
        anna.read(try #require(bert.requests.last), for: .seconds(5))
        #expect(Set(anna.knocks) == [bert.external])
        bert.read(try #require(anna.requests.last), for: .seconds(5))
        #expect(
            Set(bert.knocks) == [anna.external, SocketAddress(ip: anna.external.ip, port: 9_000)])
    }

    @Test("Two nodes with the same public address report the missing hairpinning")
    func sharedAddress() throws {
        var (anna, bert) = (Site(1), Site(2))
        withCoreContext(at: bert.now, random: &bert.random, into: &bert.actions) {
            bert.finder.setDiscovered(
                SocketAddress(ip: anna.external.ip, port: 701), hasRandomPorts: false,
                endpoints: [SocketAddress(ip: .v4(0x6440_0007), port: 701)], &$0)
        }
        bert.read(try anna.ask(), for: .seconds(2))
        anna.read(try #require(bert.requests.last), for: .seconds(40))
        let unreached = try #require(anna.finder.unreachedMachines(at: anna.now).first)
        #expect(unreached.failure == .noHairpinning && unreached.isBehindCarrier)
    }

    @Test("After a failure, ports are guessed from a new socket, and the other node aims at it")
    func guessingLeavesTheMainPort() throws {
        var (anna, bert) = (Site(1, hasRandomPorts: true), Site(2))
        for port in [bert.external.port, 9_000] {
            bert.read(try anna.ask(), for: .seconds(1))
            anna.read(try #require(bert.requests.last), for: .seconds(40))
            #expect(anna.knocks.count { $0.port == port } >= 256)
            bert.read(try #require(anna.requests.last), for: .seconds(40))
            let fromSockets = bert.actions.count {
                if case .socket(.send) = $0 { true } else { false }
            }
            #expect((fromSockets > 1_000) == (port == 9_000))
        }
    }

    @Test("Between two routers with random ports, a new socket tries a forwarded port")
    func forwardedPortGetsANewFlow() throws {
        var (anna, bert) = (Site(1, hasRandomPorts: true), Site(2, hasRandomPorts: true))
        bert.read(try anna.ask(), for: .seconds(1))
        anna.read(try #require(bert.requests.last), for: .seconds(20))
        #expect(
            anna.actions.contains {
                if case .socket(.send(_, _, bert.external, nil)) = $0 { true } else { false }
            })
        #expect(anna.openSockets == 0)
    }

    @Test("Port guessing is bounded, closes its sockets, and is reported if it fails")
    func guessingIsBounded() throws {
        var (anna, bert) = (Site(1, hasRandomPorts: true), Site(2))
        bert.read(try anna.ask(), for: .seconds(2))
        anna.read(try #require(bert.requests.last), for: .seconds(3))
        #expect(anna.openSockets == 256)
        let ready = try #require(anna.requests.last)
        anna.read(try #require(bert.requests.last), for: .seconds(40))
        #expect(anna.openSockets == -256)
        bert.read(ready, for: .seconds(40))
        #expect((1_536...1_537).contains(Set(bert.knocks).count))
        #expect(bert.finder.unreachedMachines(at: bert.now).map(\.failure) == [.noResponse])
    }

    @Test("A former token holder that asks all day gets few replies, and members still get theirs")
    func requestsAreLimited() throws {
        var (site, member) = (Site(1), Site(2))
        var replies = 0
        for number in 0..<360 {
            var stranger = Site(UInt8(3 + number % 100))
            stranger.random = SeededGenerator(seed: UInt64(number))
            site.read(try stranger.ask(), for: .seconds(10))
            replies += site.requests.count
        }
        #expect((20...52).contains(replies))
        site.read(try member.ask(), isRotated: true, for: .seconds(2))
        #expect(site.requests.count == 1)
    }

    @Test("A node that has used up its allowance meets a member that it seeks once per request")
    func soughtMemberIsMet() throws {
        var (site, member) = (Site(1), Site(2))
        for _ in 0..<40 { site.read(try member.ask(), for: .seconds(2)) }
        #expect(site.requests.isEmpty)
        let id = try member.ask().node
        for _ in 0..<2 {
            _ = try site.ask(seeking: [id])
            site.read(try member.ask(), for: .seconds(2))
            #expect(site.requests.count == 1)
            site.read(try member.ask(), for: .seconds(2))
            #expect(site.requests.isEmpty)
        }
    }
}
