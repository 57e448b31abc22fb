import CoreInputs
import Cryptography
import Kademlia
import MeshBase
import NetAddress
import Prerequisites
import Testing

@Suite("Rendezvous of members that share only the token")
struct RendezvousTests {
    private let secret = SecretBytes(copying: [UInt8](repeating: 1, count: 32))
    private let otherSecret = SecretBytes(copying: [UInt8](repeating: 2, count: 32))

    private func member(_ number: UInt8) -> NodeID {
        SigningKey(seed: SecretBytes(copying: [UInt8](repeating: number, count: 32))).publicKey
    }

    /// Creates a DHT of `count` serving nodes that are not members.
    private func strangers(_ count: Int, loss: Double = 0, seed: UInt64) -> VirtualDHT {
        var dht = VirtualDHT(seed: seed)
        dht.loss = loss
        for index in 0..<count {
            dht.add(
                nodeAddress(index), rules: .plain, bootstrap: index == 0 ? [] : [nodeAddress(0)])
        }
        dht.run(for: .seconds(10))
        return dht
    }

    private func hasFound(_ dht: VirtualDHT, _ finder: Int, _ number: UInt8) -> Bool {
        dht.found[nodeAddress(finder)]?.contains(member(number).bytes.prefix64) ?? false
    }

    @Test(
        "Two members find each other within two minutes", arguments: [(1, 0), (20, 0), (20, 0.2)],
        [1, 2, 3] as [UInt64])
    func twoMembersDiscoverEachOther(_ world: (count: Int, loss: Double), _ seed: UInt64) {
        var dht = strangers(world.count, loss: world.loss, seed: seed)
        for number in [101, 102] {
            dht.add(
                nodeAddress(number), rules: .plain, bootstrap: [nodeAddress(0)],
                member: member(UInt8(number)),
                secret: secret)
        }
        let begin = dht.now
        let haveMet = dht.run(until: dht.now + .seconds(120)) {
            hasFound($0, 101, 102) && hasFound($0, 102, 101)
        }
        print("measured: two members met after \(dht.now - begin), \(world), seed \(seed)")
        #expect(haveMet)
    }

    @Test(
        "Members find each other despite up to 50 minutes of clock skew",
        arguments: [-3_000, 3_000, 540, -540] as [Int64])
    func rendezvousToleratesClockSkew(_ error: Int64) {
        var dht = strangers(10, seed: 4)
        // One member has a wrong clock.
        dht.clockError[nodeAddress(101)] = error
        dht.add(
            nodeAddress(101), rules: .plain, bootstrap: [nodeAddress(0)], member: member(101),
            secret: secret)
        dht.add(
            nodeAddress(102), rules: .plain, bootstrap: [nodeAddress(0)], member: member(102),
            secret: secret)
        let haveMet = dht.run(until: dht.now + .seconds(600)) {
            hasFound($0, 101, 102) || hasFound($0, 102, 101)
        }
        #expect(haveMet)
    }

    @Test("Twenty members that start together each find another member")
    func twentyMembersStartTogether() {
        var dht = strangers(10, seed: 5)
        for number in 101..<121 {
            dht.add(
                nodeAddress(number), rules: .plain, bootstrap: [nodeAddress(0)],
                member: member(UInt8(number)),
                secret: secret)
        }
        let haveMet = dht.run(until: dht.now + .seconds(60)) { dht in
            (101..<121).allSatisfy { !(dht.found[nodeAddress($0)] ?? []).isEmpty }
        }
        #expect(haveMet, "everybody found somebody")
    }

    /// The clock error puts all nodes near the hour, where the slots of two epochs are in use.
    @Test(
        "A rotated member searches under both secrets, and publishes under the token's on request",
        arguments: [true, false])
    func rotatedSecret(publishesUnderToken: Bool) {
        var dht = strangers(10, seed: 8)
        for number in 101...107 {
            dht.clockError[nodeAddress(number)] = -600
            dht.add(
                nodeAddress(number), rules: .plain, bootstrap: [nodeAddress(0)],
                member: member(UInt8(number)),
                secret: secret, announces: true)
            guard number != 107 else { continue }
            dht.with(nodeAddress(number)) { agent, context in
                agent.setRotatedSecret(otherSecret, at: context.now.boot)
                agent.setPublishesUnderToken(publishesUnderToken, at: context.now.boot)
            }
        }
        dht.run(for: .seconds(20))
        for number in 102...107 { #expect(hasFound(dht, 101, UInt8(number)), "\(number)") }
        #expect(hasFound(dht, 107, 101) == publishesUnderToken)
        #expect(
            dht.peers[nodeAddress(101)]?.isSuperset(of: [nodeAddress(102), nodeAddress(107)])
                == true)
        #expect(
            (dht.peers[nodeAddress(107)] ?? []).contains(nodeAddress(101)) == publishesUnderToken)
    }

    /// Connected members must keep reading, or two working halves would never merge.
    @Test(
        "The halves of a partitioned mesh find each other after the partition heals",
        .needsReleaseBuild)
    func rendezvousAfterPartition() {
        var dht = strangers(10, seed: 6)
        let far = Set(
            [105, 106].map(nodeAddress) + [nodeAddress(0), nodeAddress(2), nodeAddress(4)])
        dht.farSide = far
        for number in [101, 102, 105, 106] {
            let guide = number < 105 ? nodeAddress(1) : nodeAddress(0)
            dht.add(
                nodeAddress(number), rules: .plain, bootstrap: [guide, nodeAddress(0)],
                member: member(UInt8(number)), secret: secret)
        }
        dht.run(for: .seconds(120))
        for number in [101, 102, 105, 106] {
            dht.with(nodeAddress(number)) { agent, context in
                agent.setIsolated(false, at: context.now.boot)
            }
        }
        #expect(!hasFound(dht, 101, 105) && !hasFound(dht, 105, 101))
        dht.run(for: .seconds(1_200))
        dht.farSide = []
        let haveMet = dht.run(until: dht.now + .seconds(3_600)) { dht in
            [101, 102].contains { near in [105, 106].contains { hasFound(dht, near, UInt8($0)) } }
                || [105, 106].contains { far in
                    [101, 102].contains { hasFound(dht, far, UInt8($0)) }
                }
        }
        #expect(haveMet)
    }

    @Test("A new member finds a mesh after hours of slot rotation", .needsReleaseBuild)
    func rendezvousAfterSlotRotation() {
        var dht = strangers(10, seed: 7)
        for number in [101, 102] {
            dht.add(
                nodeAddress(number), rules: .plain, bootstrap: [nodeAddress(0)],
                member: member(UInt8(number)),
                secret: secret)
        }
        dht.run(for: .seconds(60))
        for number in [101, 102] {
            dht.with(nodeAddress(number)) { agent, context in
                agent.setIsolated(false, at: context.now.boot)
            }
        }
        for hour in 1...3 {
            dht.run(for: .seconds(3_600 + 700 * hour))
            let newcomer = 110 + hour
            dht.add(
                nodeAddress(newcomer), rules: .plain, bootstrap: [nodeAddress(0)],
                member: member(UInt8(newcomer)), secret: secret)
            let haveMet = dht.run(until: dht.now + .seconds(30)) {
                hasFound($0, newcomer, 101) || hasFound($0, newcomer, 102)
            }
            #expect(haveMet, "hour \(hour)")
            dht.remove(nodeAddress(newcomer))
        }
    }

    @Test("An isolated member backs off its reads, and restarts when it is isolated again")
    func isolatedMemberBacksOff() {
        var random = SeededGenerator(seed: 11)
        var meeting = Rendezvous(node: member(1), secret: secret, at: .zero)
        var passed = Duration.zero
        func looks(for span: Duration) -> Int {
            let end = passed + span
            var count = 0
            while let due = meeting.deadline, due < .zero + end {
                passed = max(passed, due - .zero)
                // Avoid the hour boundaries, where two epochs are active.
                let wall = WallTime(
                    seconds: 472_222 * 3_600 + 620 + Int64(passed.inSeconds), nanoseconds: 0)
                let now = Now(boot: .zero + passed, wall: wall)
                var actions: [RendezvousAction] = []
                withCoreContext(at: now, random: &random, into: &actions) { meeting.timeout(&$0) }
                for case .lookUp(let slot, _, _) in actions {
                    count += 1
                    withCoreContext(at: now, random: &random, into: &actions) {
                        meeting.read(slot, item: nil, storageNodes: 0, &$0)
                    }
                }
            }
            passed = end
            return count
        }
        let first = looks(for: .seconds(60))
        _ = looks(for: .seconds(1_800))
        let later = looks(for: .seconds(480))
        #expect(first >= 40 && later >= 8 && later <= 48, "\(first), then \(later)")
        meeting.schedule.setIsolated(false, at: .zero + passed)
        let inCompany = looks(for: .seconds(60))
        #expect(inCompany <= 8, "\(inCompany)")
        meeting.schedule.setIsolated(true, at: .zero + passed)
        let again = looks(for: .seconds(60))
        #expect(again >= 40, "\(again)")
    }

    @Test("Members with different tokens do not find each other")
    func differentTokensStayIsolated() {
        var dht = strangers(10, seed: 8)
        dht.add(
            nodeAddress(101), rules: .plain, bootstrap: [nodeAddress(0)], member: member(101),
            secret: secret)
        dht.add(
            nodeAddress(102), rules: .plain, bootstrap: [nodeAddress(0)], member: member(102),
            secret: otherSecret)
        dht.run(for: .seconds(300))
        #expect(dht.found.isEmpty)
    }

    /// A storing node sees a slot's target, public key and ciphertext.
    @Test("A node without the token can neither read nor forge a slot")
    func slotAccessRequiresToken() throws {
        var random = SeededGenerator(seed: 9)
        let slot = RendezvousSlot(epoch: 472_222, index: 3)
        let now = Now(boot: .zero, wall: WallTime(seconds: 472_222 * 3_600 + 1_800))
        let node = try #require(
            (0..<200).map { member(UInt8($0)) }.first {
                RendezvousSlot(of: $0, epoch: slot.epoch) == slot
            })
        var inside = Rendezvous(node: node, secret: secret, at: .zero)
        inside.setEndpoints([nodeAddress(1)], at: .zero)
        let made = written(by: &inside, slot, at: now, random: &random)
        let item = try #require(made)
        // The value contains no address or node ID in the clear.
        #expect(!item.value.contains(nodeAddress(1).compact))
        #expect(!item.value.contains(Array(node.bytes.bytes.prefix(8))))

        // The public key alone is not enough to forge a value.
        var reader = Rendezvous(node: member(200), secret: secret, at: .zero)
        var actions: [RendezvousAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { reader.timeout(&$0) }
        var forged = item
        forged.value = Bencode.bytes(random.bytes(448)).encoded
        #expect(!forged.isAuthentic)
        actions = []
        withCoreContext(at: now, random: &random, into: &actions) {
            reader.read(slot, item: forged, storageNodes: 0, &$0)
        }
        #expect(actions.count == 1 && actions[0].isDropped)
        // A value from another epoch is rejected.
        var later = Rendezvous(node: member(200), secret: secret, at: .zero)
        let nextHour = Now(boot: .zero, wall: WallTime(seconds: now.wall.seconds + 3_600))
        actions = []
        withCoreContext(at: nextHour, random: &random, into: &actions) { later.timeout(&$0) }
        actions = []
        withCoreContext(at: nextHour, random: &random, into: &actions) {
            later.read(
                RendezvousSlot(epoch: slot.epoch + 1, index: 3), item: item, storageNodes: 0, &$0)
        }
        #expect(!actions.contains { !$0.isDropped })
    }

    @Test("A slot has the same size regardless of its number of records")
    func everySlotHasTheSameSize() throws {
        var random = SeededGenerator(seed: 10)
        let now = Now(boot: .zero, wall: WallTime(seconds: 472_222 * 3_600 + 1_800))
        var stored: MutableItem?
        var count = 0
        for number in 0..<UInt8(120) {
            let node = member(number)
            let slot = RendezvousSlot(of: node, epoch: 472_222)
            guard slot.index == 0 else { continue }
            var meeting = Rendezvous(node: node, secret: secret, at: .zero)
            meeting.setEndpoints([nodeAddress(1), nodeAddress(2)], at: .zero)
            guard
                let item = written(
                    by: &meeting, slot, over: stored, at: now, random: &random)
            else { continue }
            #expect(item.value.count == 452)
            #expect(item.sequence > stored?.sequence ?? 0)
            stored = item
            count += 1
        }
        #expect(count >= 4)
    }

    private func written(
        by meeting: inout Rendezvous, _ slot: RendezvousSlot, over stored: MutableItem? = nil,
        at now: Now, random: inout SeededGenerator
    ) -> MutableItem? {
        var actions: [RendezvousAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { meeting.timeout(&$0) }
        actions = []
        withCoreContext(at: now, random: &random, into: &actions) {
            meeting.read(slot, item: stored, storageNodes: 8, &$0)
        }
        for case .write(_, let item) in actions { return item }
        return nil
    }
}

extension RendezvousAction {
    fileprivate var isDropped: Bool {
        if case .dropped = self { true } else { false }
    }
}
