import Cryptography
import MeshBase
import NetAddress
import PathDiscovery
import StateComparison
import Testing

/// Two or three members and a simulated network between them.
private struct Site {
    var finders: [PathFinder] = []
    var addresses: [SocketAddress] = []
    var random = SeededGenerator(seed: 7)
    var now = BootInstant(nanoseconds: 1_000_000_000)
    var log: [[PathAction]] = []

    static let meshID = [UInt8](repeating: 9, count: 16)

    init(_ configurations: [PathConfiguration]) {
        for (index, configuration) in configurations.enumerated() {
            finders.append(PathFinder(configuration: configuration))
            addresses.append(SocketAddress(ip: .v4(0x0A00_0001 + UInt32(index)), port: 7000))
            log.append([])
        }
    }

    /// Runs due timers and delivers packets until none are in flight.
    mutating func settle() {
        for index in finders.indices {
            var actions: [PathAction] = []
            withCoreContext(at: now, random: &random, into: &actions) {
                finders[index].timeout(&$0)
            }
            deliver(actions, from: index)
        }
    }

    mutating func deliver(_ actions: [PathAction], from sender: Int) {
        log[sender] += actions
        for case .send(let datagram, let target) in actions {
            guard let receiver = addresses.firstIndex(of: target) else { continue }
            var replies: [PathAction] = []
            withCoreContext(at: now, random: &random, into: &replies) {
                finders[receiver].receive(datagram, from: addresses[sender], &$0)
            }
            deliver(replies, from: receiver)
        }
    }
}

private func introductions(_ actions: [PathAction]) -> [PeerIntroduction] {
    actions.compactMap { if case .introduced(let introduction) = $0 { introduction } else { nil } }
}

/// Only a running clone can respond to a fresh hello; a replay proves nothing.
@Test("A second machine with the same identity is detected when it responds to a hello")
func duplicateIdentity() {
    var copy = testConfiguration(1)
    copy.bootNonce = 99
    var site = Site([testConfiguration(1), copy])
    site.finders[0].addCandidate(site.addresses[1], source: .lan, at: site.now)
    site.settle()
    // The response prompts an exchange of identity claims.
    site.settle()
    #expect(site.finders[0].hasCloneEvents && site.finders[1].hasCloneEvents)
    #expect(introductions(site.log[0] + site.log[1]).isEmpty)

    // Replay the hello and the welcome of a previous run to a later one.
    var earlier = Site([testConfiguration(1), copy])
    earlier.finders[0].addCandidate(earlier.addresses[1], source: .lan, at: earlier.now)
    earlier.settle()
    var later = testConfiguration(1)
    later.bootNonce = 100
    var restarted = PathFinder(configuration: later)
    for case .send(let datagram, _) in earlier.log[0] + earlier.log[1] {
        var actions: [PathAction] = []
        withCoreContext(at: earlier.now, random: &earlier.random, into: &actions) {
            restarted.receive(datagram, from: earlier.addresses[1], &$0)
        }
    }
    var claims: [PathAction] = []
    withCoreContext(at: earlier.now, random: &earlier.random, into: &claims) {
        restarted.timeout(&$0)
    }
    #expect(!claims.contains { if case .send = $0 { true } else { false } })

    // A reflected hello is not a clone either.
    var mirror = Site([testConfiguration(1), testConfiguration(1)])
    mirror.finders[0].addCandidate(mirror.addresses[1], source: .lan, at: mirror.now)
    mirror.settle()
    mirror.settle()
    #expect(!mirror.finders[0].hasCloneEvents && !mirror.finders[1].hasCloneEvents)
}

@Test("Two members can exchange messages when one knows the other's address")
func oneAddress() {
    var site = Site([testConfiguration(1), testConfiguration(2)])
    site.finders[0].addCandidate(site.addresses[1], source: .lan, at: site.now)
    site.settle()
    #expect(introductions(site.log[0]).map(\.isProven) == [true])
    #expect(introductions(site.log[1]).map(\.isProven) == [false])
    #expect(site.finders[0].deadline == nil, "an address that answered gets no more hellos")

    var actions: [PathAction] = []
    let peer = introductions(site.log[0])[0].peer.node
    withCoreContext(at: site.now, random: &site.random, into: &actions) {
        site.finders[0].send([1, 2, 3], to: peer, &$0)
    }
    site.deliver(actions, from: 0)
    let received = site.log[1].compactMap {
        if case .message(_, let body) = $0 { body } else { nil }
    }
    #expect(received == [[1, 2, 3]])
}

@Test("A hello with another token gets no response and changes no state")
func ignoresHelloWithOtherToken() {
    let stranger = testConfiguration(2, discovery: 55)
    let otherMesh = testConfiguration(3, mesh: [UInt8](repeating: 8, count: 16))
    var site = Site([testConfiguration(1), stranger, otherMesh])
    for index in [1, 2] {
        site.finders[index].addCandidate(site.addresses[0], source: .lan, at: site.now)
    }
    let before = StateSnapshot(site.finders[0])
    site.settle()
    #expect(StateSnapshot(site.finders[0]).changes(since: before) == [])
    #expect(site.log[0].count == 2)
    for action in site.log[0] {
        guard case .dropped(.unauthenticated) = action else {
            Issue.record("a stranger caused \(action)")
            return
        }
    }
}

@Test("Garbage of any length is dropped and changes no state")
func garbage() {
    var site = Site([testConfiguration(1), testConfiguration(2)])
    site.finders[0].addCandidate(site.addresses[1], source: .lan, at: site.now)
    site.settle()
    let before = StateSnapshot(site.finders[1])
    for length in 0..<1_500 {
        var datagram = site.random.bytes(length)
        for (index, byte) in [0xEB, 0x56, 1, UInt8(length % 5)].enumerated() where index < length {
            datagram[index] = byte
        }
        var actions: [PathAction] = []
        withCoreContext(at: site.now, random: &site.random, into: &actions) {
            site.finders[1].receive(datagram, from: site.addresses[0], &$0)
        }
        #expect(actions.count == 1)
        guard case .dropped = actions.first else {
            Issue.record("length \(length) caused \(actions)")
            return
        }
    }
    #expect(StateSnapshot(site.finders[1]).changes(since: before) == [])
}

@Test("A path moves after a response from a new address, but not after a replay")
func replayedMessages() {
    var site = Site([testConfiguration(1), testConfiguration(2)])
    site.finders[0].addCandidate(site.addresses[1], source: .lan, at: site.now)
    site.settle()
    let node = (0...1).map { site.finders[$0].localNode }
    var actions: [PathAction] = []
    withCoreContext(at: site.now, random: &site.random, into: &actions) {
        site.finders[0].send([7], to: node[1], &$0)
    }
    guard case .send(let datagram, _) = actions[0] else {
        Issue.record("unexpected actions: \(actions)")
        return
    }
    let elsewhere = SocketAddress(ip: .v4(0x0A09_0909), port: 9)
    for attempt in 0..<3 {
        var results: [PathAction] = []
        let source = attempt == 0 ? site.addresses[0] : elsewhere
        withCoreContext(at: site.now, random: &site.random, into: &results) {
            site.finders[1].receive(datagram, from: source, &$0)
        }
        if attempt == 0 {
            guard case .message = results[0] else { Issue.record("lost"); return }
        } else {
            guard case .dropped(.replayed) = results[0] else { Issue.record("replayed"); return }
        }
    }
    #expect(site.finders[1].address(of: node[0]) == site.addresses[0])

    var fresh: [PathAction] = []
    withCoreContext(at: site.now, random: &site.random, into: &fresh) {
        site.finders[0].send([8], to: node[1], &$0)
    }
    guard case .send(let next, _) = fresh[0] else {
        Issue.record("unexpected actions: \(fresh)")
        return
    }
    var results: [PathAction] = []
    withCoreContext(at: site.now, random: &site.random, into: &results) {
        site.finders[1].receive(next, from: elsewhere, &$0)
    }
    #expect(
        site.finders[1].address(of: node[0]) == site.addresses[0],
        "a message says that the member may have moved; an answer proves it")
    let probed = results.compactMap { action -> SocketAddress? in
        if case .send(_, let target) = action { target } else { nil }
    }
    #expect(probed.contains(elsewhere))
    // The member has moved, so the old address stops responding.
    site.addresses[0] = elsewhere
    site.deliver(results, from: 1)
    for _ in 0..<10 {
        site.now = site.now + .milliseconds(300)
        site.settle()
    }
    #expect(site.finders[1].address(of: node[0]) == elsewhere)
}

@Test("A replayed hello gets a welcome and does not move the path")
func replayedHello() {
    var site = Site([testConfiguration(1), testConfiguration(2)])
    site.finders[0].addCandidate(site.addresses[1], source: .lan, at: site.now)
    var actions: [PathAction] = []
    withCoreContext(at: site.now, random: &site.random, into: &actions) {
        site.finders[0].timeout(&$0)
    }
    site.deliver(actions, from: 0)
    // Capture a hello that was never delivered.
    let elsewhere = SocketAddress(ip: .v4(0x0A09_0909), port: 9)
    site.finders[0].addCandidate(elsewhere, source: .lan, at: site.now)
    actions = []
    withCoreContext(at: site.now, random: &site.random, into: &actions) {
        site.finders[0].timeout(&$0)
    }
    guard case .send(let hello, _) = actions[0] else {
        Issue.record("unexpected actions: \(actions)")
        return
    }
    var results: [PathAction] = []
    withCoreContext(at: site.now, random: &site.random, into: &results) {
        site.finders[1].receive(hello, from: elsewhere, &$0)
    }
    #expect(site.finders[1].address(of: site.finders[0].localNode) == site.addresses[0])
    guard case .send(let welcome, let target) = results[0] else {
        Issue.record("no welcome")
        return
    }
    #expect(target == elsewhere && welcome.count <= hello.count)
}

@Test("Welcomes to one address are limited to a burst of 20")
func welcomeLimit() {
    var site = Site([testConfiguration(1), testConfiguration(2)])
    for port in 1...100 as ClosedRange<UInt16> {
        site.finders[0].addCandidate(
            SocketAddress(ip: site.addresses[1].ip, port: port), source: .lan, at: site.now)
    }
    var actions: [PathAction] = []
    withCoreContext(at: site.now, random: &site.random, into: &actions) {
        site.finders[0].timeout(&$0)
    }
    var welcomes = 0
    for case .send(let hello, _) in actions {
        var results: [PathAction] = []
        withCoreContext(at: site.now, random: &site.random, into: &results) {
            site.finders[1].receive(hello, from: site.addresses[0], &$0)
        }
        for case .send in results { welcomes += 1 }
    }
    #expect(welcomes == 20)
}

@Test("A reflected hello is dropped")
func ownHello() {
    var site = Site([testConfiguration(1)])
    site.finders[0].addCandidate(site.addresses[0], source: .configured, at: site.now)
    site.settle()
    #expect(site.log[0].count == 2)
    guard case .send = site.log[0].first, case .dropped(.ownMessage) = site.log[0].last else {
        Issue.record("\(site.log[0])")
        return
    }
}

@Test("A configured address gets hellos indefinitely, and one from a member gets eight")
func helloLimits() {
    var site = Site([testConfiguration(1)])
    let quiet = (1...2).map { SocketAddress(ip: .v4(0x0A00_0100 + UInt32($0)), port: 7) }
    site.finders[0].addCandidate(quiet[0], source: .configured, at: site.now)
    site.finders[0].addCandidate(quiet[1], source: .member, at: site.now)
    for _ in 0..<200 {
        site.settle()
        site.now = site.now + .seconds(5)
    }
    let hellos = quiet.map { target in
        site.log[0].filter { if case .send(_, target) = $0 { true } else { false } }.count
    }
    #expect(hellos[0] > 60)
    #expect(hellos[1] == 8)
}

/// The second network is slower, so both members stay on the first.
@Test("Members with two addresses each send no more hellos once both paths are known")
func twoAddresses() {
    var site = Site([testConfiguration(1), testConfiguration(2)])
    let networks: [[SocketAddress]] = [0x0A00_0000, 0x0B00_0000].map { (base: UInt32) in
        (1...2).map { SocketAddress(ip: .v4(base + $0), port: 7000) }
    }
    for network in networks {
        site.finders[0].addCandidate(network[1], source: .lan, at: site.now)
        site.finders[1].addCandidate(network[0], source: .lan, at: site.now)
    }
    var introductions = 0
    for round in 0..<300 {
        // The slower address is announced again.
        if round == 50 {
            site.finders[0].addCandidate(networks[1][1], source: .lan, at: site.now)
        }
        var waiting: [(sender: Int, actions: [PathAction])] = []
        for index in site.finders.indices {
            var actions: [PathAction] = []
            withCoreContext(at: site.now, random: &site.random, into: &actions) {
                site.finders[index].timeout(&$0)
            }
            waiting.append((index, actions))
        }
        while !waiting.isEmpty {
            let (sender, actions) = waiting.removeFirst()
            for case .send(let datagram, let target) in actions {
                guard let network = networks.first(where: { $0[1 - sender] == target }) else {
                    continue
                }
                if network == networks[1] { site.now = site.now + .milliseconds(20) }
                // Hellos and welcomes are the only large datagrams.
                if datagram.count > 700 { introductions += 1 }
                var replies: [PathAction] = []
                withCoreContext(at: site.now, random: &site.random, into: &replies) {
                    site.finders[1 - sender].receive(datagram, from: network[sender], &$0)
                }
                waiting.append((1 - sender, replies))
            }
        }
        site.now = site.now + .milliseconds(100)
    }
    #expect((4...12).contains(introductions), "\(introductions)")
}
