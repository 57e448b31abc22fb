import CoreInputs
import Cryptography
import MeshBase
import NetAddress
import PathDiscovery
import Testing

@Suite("Replays and malicious members cannot exhaust shared resources")
struct ExhaustionTests {
    private var random = SeededGenerator(seed: 3)
    private var now = BootInstant(nanoseconds: 1_000_000_000)
    private let nodeAddress = address(1)
    private var node = PathFinder(configuration: testConfiguration(1))

    private static func address(_ number: UInt32, port: UInt16 = 7000) -> SocketAddress {
        SocketAddress(ip: .v4(0x5800_0000 + number), port: port)
    }

    /// Creates a member that knows the node and, by default, is admitted by it.
    private mutating func member(
        _ number: UInt8, boot: UInt64 = 0, capabilities: UInt32 = 0, isAdmitted: Bool = true
    ) -> PathFinder {
        var configuration = testConfiguration(number)
        configuration.bootNonce = boot == 0 ? configuration.bootNonce : boot
        configuration.capabilities = capabilities
        var finder = PathFinder(configuration: configuration)
        finder.admit(Self.credential(1))
        if isAdmitted { node.admit(Self.credential(number)) }
        return finder
    }

    private static func credential(_ number: UInt8) -> PeerCredential {
        let configuration = testConfiguration(number)
        return PeerCredential(
            node: configuration.node, staticKey: configuration.staticKey.publicKey)
    }

    /// Runs first contact with the node from `place`.
    private mutating func meet(_ finder: inout PathFinder, at socketAddress: SocketAddress) {
        finder.addCandidate(nodeAddress, source: .lan, at: now)
        exchange(&finder, at: socketAddress, [])
    }

    private mutating func exchange(
        _ finder: inout PathFinder, at socketAddress: SocketAddress, _ first: [PathAction]
    ) {
        var toNode = first
        withCoreContext(at: now, random: &random, into: &toNode) { finder.timeout(&$0) }
        var toMember: [PathAction] = []
        while !toNode.isEmpty || !toMember.isEmpty {
            let (outgoing, incoming) = (toNode, toMember)
            (toNode, toMember) = ([], [])
            for case .send(let datagram, nodeAddress) in outgoing {
                withCoreContext(at: now, random: &random, into: &toMember) {
                    node.receive(datagram, from: socketAddress, &$0)
                }
            }
            for case .send(let datagram, socketAddress) in incoming {
                withCoreContext(at: now, random: &random, into: &toNode) {
                    finder.receive(datagram, from: nodeAddress, &$0)
                }
            }
        }
    }

    private mutating func seal(_ body: [UInt8], _ finder: inout PathFinder) -> [UInt8] {
        var actions: [PathAction] = []
        withCoreContext(at: .zero, random: &random, into: &actions) {
            finder.send(body, to: node.localNode, &$0)
        }
        for case .send(let datagram, _) in actions { return datagram }
        return []
    }

    /// Delivers a datagram to the node and returns its actions.
    private mutating func deliver(_ datagram: [UInt8], from source: SocketAddress) -> [PathAction] {
        var actions: [PathAction] = []
        withCoreContext(at: now, random: &random, into: &actions) {
            node.receive(datagram, from: source, &$0)
        }
        return actions
    }

    private func messages(_ actions: [PathAction]) -> [[UInt8]] {
        actions.compactMap { if case .message(_, let body) = $0 { body } else { nil } }
    }

    private func sent(_ actions: [PathAction], to target: SocketAddress) -> [[UInt8]] {
        actions.compactMap { action in
            if case .send(let datagram, target) = action { datagram } else { nil }
        }
    }

    // MARK: - Replays

    @Test("Replays from a member's previous boot do not affect the current one")
    mutating func earlierBoot() {
        let home = Self.address(2)
        var former = member(2, boot: 11)
        meet(&former, at: home)
        let recordings = (1...20).map { seal([UInt8($0)], &former) }
        // The node also restarts, so it has no record of that boot.
        node = PathFinder(configuration: testConfiguration(1))
        var present = member(2, boot: 12)
        meet(&present, at: home)
        #expect(messages(deliver(seal([7], &present), from: home)) == [[7]])
        for recording in recordings {
            #expect(messages(deliver(recording, from: Self.address(99))).isEmpty)
        }
        #expect(messages(deliver(seal([8], &present), from: home)) == [[8]])
        #expect(node.address(of: present.localNode) == home)
    }

    @Test("A restarted member's messages are accepted once it responds to a challenge")
    mutating func newBoot() {
        let home = Self.address(2)
        var former = member(2, boot: 11)
        meet(&former, at: home)
        #expect(messages(deliver(seal([1], &former), from: home)) == [[1]])
        // The member returns without a hello, so its first message may be a replay.
        var present = member(2, boot: 12)
        present.admit(Self.credential(1))
        var actions: [PathAction] = []
        withCoreContext(at: now, random: &random, into: &actions) {
            present.recordPacket(of: node.localNode, from: nodeAddress, &$0)
        }
        let answer = deliver(seal([2], &present), from: home)
        #expect(messages(answer).isEmpty)
        for ping in sent(answer, to: home) {
            var answers: [PathAction] = []
            withCoreContext(at: now, random: &random, into: &answers) {
                present.receive(ping, from: nodeAddress, &$0)
            }
            exchange(&present, at: home, answers)
        }
        #expect(messages(deliver(seal([3], &present), from: home)) == [[3]])
        // Messages from the previous boot are now rejected.
        #expect(messages(deliver(seal([4], &former), from: home)).isEmpty)
        #expect(messages(deliver(seal([5], &present), from: home)) == [[5]])
    }

    @Test("Responses to replayed hellos total less than a tenth of their size")
    mutating func replayedHellos() {
        var friend = member(2)
        meet(&friend, at: Self.address(2))
        let target = Self.address(99)
        var hellos: [[UInt8]] = []
        friend.addCandidate(Self.address(50), source: .configured, at: now)
        for _ in 0..<4 {
            var actions: [PathAction] = []
            withCoreContext(at: now, random: &random, into: &actions) { friend.timeout(&$0) }
            hellos += sent(actions, to: Self.address(50))
            now = now + .seconds(12)
        }
        #expect(hellos.count == 4)
        var received = 0
        var answered = 0
        for _ in 0..<25 {
            for hello in hellos {
                received += hello.count
                answered += sent(deliver(hello, from: target), to: target).reduce(0) {
                    $0 + $1.count
                }
            }
            var actions: [PathAction] = []
            withCoreContext(at: now, random: &random, into: &actions) { node.timeout(&$0) }
            answered += sent(actions, to: target).reduce(0) { $0 + $1.count }
            now = now + .seconds(1)
        }
        #expect(answered > 0 && answered * 10 < received, "\(answered) of \(received)")
    }

    // MARK: - Tables

    @Test("A configured address gets a hello even when the target table is flooded")
    mutating func configuredAddressSurvivesTargetFlood() {
        for number in 1...2_000 as ClosedRange<UInt32> {
            node.addCandidate(Self.address(number), source: .member, at: now)
        }
        let named: [(SocketAddress, CandidateSource)] = [
            (Self.address(5_000), .lan), (Self.address(5_001), .configured),
            (Self.address(5_002), .member),
        ]
        for (address, source) in named {
            node.addCandidate(address, source: source, at: now)
        }
        for number in 6_000...8_000 as ClosedRange<UInt32> {
            node.addCandidate(Self.address(number), source: .lan, at: now)
        }
        node.addCandidate(Self.address(5_003), source: .configured, at: now)
        var actions: [PathAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { node.timeout(&$0) }
        #expect(sent(actions, to: Self.address(5_001)).count == 1)
        #expect(sent(actions, to: Self.address(5_003)).count == 1)
    }

    @Test("A new address from a member gets a hello after 600 others did not respond")
    mutating func newAddressIsTriedAfterManyFailures() {
        for number in 1...600 as ClosedRange<UInt32> {
            node.addCandidate(Self.address(number), source: .member, at: now)
        }
        var actions: [PathAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { node.timeout(&$0) }
        node.addCandidate(Self.address(5_000), source: .member, at: now)
        withCoreContext(at: now, random: &random, into: &actions) { node.timeout(&$0) }
        #expect(sent(actions, to: Self.address(5_000)).count == 1)
    }

    @Test("The node keeps its members and the last 64 of 131 unadmitted identities")
    mutating func identities() {
        var friend = member(2)
        meet(&friend, at: Self.address(2))
        for number in 10...140 as ClosedRange<UInt8> {
            var stranger = member(number, isAdmitted: false)
            meet(&stranger, at: Self.address(UInt32(number)))
        }
        let known = (10...140 as ClosedRange<UInt8>).filter {
            node.report(of: testConfiguration($0).node, at: now) != nil
        }
        #expect(known.count == 64 && known.last == 140)
        #expect(node.address(of: friend.localNode) == Self.address(2))
    }

    // MARK: - Relays

    private mutating func announceChannels(
        _ numbers: ClosedRange<UInt32>, by relay: inout PathFinder, at socketAddress: SocketAddress
    ) {
        for channel in numbers {
            let peer = testConfiguration(UInt8(30 + channel % 100)).node
            let body = PathMessage.relayOpened(to: peer, channel: channel).encode()
            _ = deliver(seal(body, &relay), from: socketAddress)
        }
    }

    @Test("Fake relay channels leave room for real ones and expire")
    mutating func fakeRelayChannelsExpire() {
        for number in 30...129 as ClosedRange<UInt8> { node.admit(Self.credential(number)) }
        var honest = member(2, capabilities: PathCapability.relays)
        meet(&honest, at: Self.address(2))
        for number in 3...15 as ClosedRange<UInt8> {
            var hostile = member(number, capabilities: PathCapability.relays)
            meet(&hostile, at: Self.address(UInt32(number)))
            announceChannels(1...100, by: &hostile, at: Self.address(UInt32(number)))
        }
        announceChannels(70_000...70_000, by: &honest, at: Self.address(2))
        #expect(node.relayedChannels.contains { $0.channel == 70_000 })
        #expect(node.relayedChannels.count <= 1_024)
        // The channels are never renewed and receive no packets.
        for _ in 0..<20 {
            now = now + .seconds(5)
            var actions: [PathAction] = []
            withCoreContext(at: now, random: &random, into: &actions) { node.timeout(&$0) }
        }
        #expect(node.relayedChannels.isEmpty)
    }

    // MARK: - Punch requests

    @Test("Probes are rate-limited when a member keeps advertising new addresses")
    mutating func punchRequests() {
        var attacker = member(2)
        meet(&attacker, at: Self.address(2))
        var probes = 0
        for second in 0..<20 as Range<UInt32> {
            for step in 0..<10 as Range<UInt32> {
                let request = PathMessage.PunchRequest(
                    isAnswer: false, hasOpened: true, portStep: 1,
                    candidates: (0..<16).map {
                        Self.address(1_000 + (second * 10 + step) * 16 + $0, port: 53)
                    })
                var actions = deliver(
                    seal(PathMessage.punchRequest(request).encode(), &attacker),
                    from: Self.address(2))
                withCoreContext(at: now, random: &random, into: &actions) { node.timeout(&$0) }
                for action in actions {
                    switch action {
                    case .send(_, let target), .sendWithTTL(_, let target, _):
                        if target != Self.address(2) { probes += 1 }
                    default: break
                    }
                }
                now = now + .milliseconds(100)
            }
        }
        #expect(probes > 0 && probes <= 2_400, "\(probes)")
    }

    // MARK: - Extra sockets

    /// Searches for an unresponsive member until an extra socket is open for it.
    private mutating func openSockets(for number: UInt8) -> Set<UInt32> {
        node.setCanOpenSockets(true)
        node.admit(Self.credential(number))
        let member = Self.credential(number).node
        node.keepAlive(member, candidates: [Self.address(UInt32(number))], at: now)
        return sockets(after: .seconds(30), isOpen: []) { !$0.isEmpty }
    }

    private mutating func sockets(
        after span: Duration, isOpen before: Set<UInt32>,
        orAsSoonAs isDone: (Set<UInt32>) -> Bool = { _ in false }
    ) -> Set<UInt32> {
        var open = before
        let end = now + span
        while now < end, !isDone(open) {
            now = now + .milliseconds(50)
            var actions: [PathAction] = []
            withCoreContext(at: now, random: &random, into: &actions) { node.timeout(&$0) }
            for case .socket(let command) in actions {
                if case .openSocket(let id) = command { open.insert(id) }
                if case .closeSocket(let id) = command { open.remove(id) }
            }
        }
        return open
    }

    @Test("An extra socket is closed when its member is no longer needed")
    mutating func unneededSocket() {
        var open = openSockets(for: 2)
        #expect(open.count == 1)
        // The socket works and reaches the member.
        let (id, flow) = (open.first ?? 0, SocketAddress(ip: .extraSocketHost, port: 40_000))
        var actions: [PathAction] = []
        for event in [
            SocketEvent.socketOpened(id, port: 5_000),
            .flowOpened(flow, socket: id, remote: Self.address(2)),
        ] {
            withCoreContext(at: now, random: &random, into: &actions) { node.handle(event, &$0) }
        }
        var friend = member(2)
        withCoreContext(at: now, random: &random, into: &actions) {
            friend.recordPacket(of: node.localNode, from: nodeAddress, &$0)
        }
        let pings = deliver(seal([1], &friend), from: flow)
        for case .send(let datagram, flow) in pings {
            var answers: [PathAction] = []
            withCoreContext(at: now, random: &random, into: &answers) {
                friend.receive(datagram, from: nodeAddress, &$0)
            }
            for case .send(let answer, _) in answers { _ = deliver(answer, from: flow) }
        }
        open = sockets(after: .seconds(10), isOpen: open)
        #expect(open == [id])
        #expect(sockets(after: .seconds(200), isOpen: open).isEmpty)
    }

    @Test("An extra socket is closed when its member is removed")
    mutating func socketOfForgottenMember() {
        var open = openSockets(for: 2)
        #expect(open.count == 1)
        var actions: [PathAction] = []
        withCoreContext(into: &actions) { node.remove(Self.credential(2).node, &$0) }
        for case .socket(.closeSocket(let id)) in actions { open.remove(id) }
        #expect(open.isEmpty)
    }

    // MARK: - Streams

    @Test("Unauthenticated streams are rate-limited without starving other addresses")
    mutating func unauthenticatedStreamsAreRateLimited() {
        var strangers = UnauthenticatedRateLimiter()
        var passed = 0
        for index in 0..<20_000 as Range<UInt32> {
            now = now + .microseconds(50)
            if strangers.admits(Self.address(1), at: now, random: &random) { passed += 1 }
            _ = strangers.admits(Self.address(index * 7 + 2), at: now, random: &random)
        }
        #expect((60...100).contains(passed), "\(passed)")
        #expect(
            strangers.admits(Self.address(900_000), at: now + .milliseconds(10), random: &random))
    }
}
