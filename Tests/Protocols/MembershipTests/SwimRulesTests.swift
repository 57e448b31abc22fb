import CoreInputs
import Membership
import MeshBase
import StateComparison
import Testing

@Suite("SWIM rules")
struct SwimRulesTests {
    let start = BootInstant(nanoseconds: 1_000_000_000)

    /// Returns a node with `count` admitted members, all seen at the start.
    func instance(count: UInt64, incarnation: UInt32 = 0) -> SwimInstance {
        var swim = SwimInstance(local: node(0), incarnation: incarnation, at: start)
        var actions: [SwimAction] = []
        for number in 1...count {
            swim.admit(node(number))
            withCoreContext(at: start, into: &actions) { swim.heard(from: node(number), &$0) }
        }
        return swim
    }

    func node(_ number: UInt64) -> NodeID {
        NodeID(Bytes32(word0: number &* 0x9E37_79B9_7F4A_7C15, word1: number, word2: 1, word3: 2))
    }

    /// Encodes a gossip message. Only a suspect rumor has an accuser.
    func gossip(
        incarnation: UInt32 = 0,
        _ rumors: [(state: UInt8, subject: NodeID, incarnation: UInt32, accuser: NodeID?)]
    ) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(5))
        writer.write(incarnation)
        writer.write(UInt8(rumors.count))
        for rumor in rumors {
            writer.write(rumor.state)
            writer.write(rumor.subject)
            writer.write(rumor.incarnation)
            if let accuser = rumor.accuser { writer.write(accuser) }
        }
        return writer.bytes
    }

    @Test("Malformed random messages do not change the state")
    func hostileBytes() {
        var swim = instance(count: 5)
        let before = StateSnapshot(swim)
        var random = SeededGenerator(seed: 1)
        var actions: [SwimAction] = []
        var malformed = 0
        for _ in 0..<5_000 {
            var bytes = random.bytes(Int.random(in: 0...600, using: &random))
            if let first = bytes.first { bytes[0] = first % 7 }
            actions = []
            let unchanged = swim
            withCoreContext(at: start, into: &actions) { swim.receive(bytes, from: node(1), &$0) }
            if case .dropped(.malformed) = actions.first {
                malformed += 1
                #expect(StateSnapshot(swim).changes(since: before) == [])
            } else {
                swim = unchanged
            }
        }
        #expect(malformed > 4_000)
    }

    @Test("Every truncation of a message is malformed")
    func truncated() {
        let whole = gossip([(2, node(2), 7, node(3)), (1, node(4), 9, nil)])
        for count in 0..<whole.count {
            var swim = instance(count: 5)
            let before = StateSnapshot(swim)
            var actions: [SwimAction] = []
            withCoreContext(at: start, into: &actions) {
                swim.receive(Array(whole[..<count]), from: node(1), &$0)
            }
            guard case .dropped(.malformed) = actions.first else {
                Issue.record("\(count) bytes were taken for a message")
                continue
            }
            #expect(StateSnapshot(swim).changes(since: before) == [])
        }
    }

    @Test("Messages from and rumors about unadmitted nodes are ignored")
    func ignoresUnadmittedNodes() {
        var swim = instance(count: 3)
        let before = StateSnapshot(swim)
        var actions: [SwimAction] = []
        withCoreContext(at: start, into: &actions) { swim.receive(gossip([]), from: node(99), &$0) }
        withCoreContext(at: start, into: &actions) { swim.heard(from: node(99), &$0) }
        #expect(actions == [.dropped(.stranger)])
        actions = []
        withCoreContext(at: start, into: &actions) {
            swim.receive(gossip([(3, node(98), 1, nil)]), from: node(1), &$0)
        }
        #expect(actions.isEmpty)
        #expect(StateSnapshot(swim).changes(since: before) == [])
        #expect(swim.state(of: node(98)) == nil)
    }

    @Test("Rumors rank by incarnation, then by alive < suspect < dead < left")
    func precedence() {
        let later = start + .seconds(30)
        let order: [(state: UInt8, incarnation: UInt32, result: MemberState)] = [
            (1, 4, .alive), (2, 4, .suspect), (1, 4, .suspect), (3, 4, .dead), (2, 4, .dead),
            (1, 4, .dead), (1, 3, .dead), (4, 4, .left), (3, 4, .left), (1, 5, .alive),
            (4, 4, .alive), (3, 4, .alive), (3, 6, .dead), (2, 7, .suspect), (4, 9, .left),
        ]
        var swim = instance(count: 5)
        for step in order {
            var actions: [SwimAction] = []
            let accuser = step.state == 2 ? node(3) : nil
            let bytes = gossip([(step.state, node(2), step.incarnation, accuser)])
            withCoreContext(at: later, into: &actions) { swim.receive(bytes, from: node(1), &$0) }
            #expect(swim.state(of: node(2)) == step.result, "after \(step)")
        }
    }

    @Test("A death rumor about a member seen just now is sent to it instead of applied")
    func freshEvidence() {
        var swim = instance(count: 5)
        var actions: [SwimAction] = []
        let now = start + .milliseconds(500)
        withCoreContext(at: now, into: &actions) {
            swim.receive(gossip([(3, node(2), 8, nil)]), from: node(1), &$0)
        }
        #expect(swim.state(of: node(2)) == .alive)
        let told = actions.contains { action in
            if case .send(let target, _) = action { target == node(2) } else { false }
        }
        #expect(told)
    }

    @Test("A node refutes a rumor about itself with a higher incarnation")
    func refutation() {
        var swim = instance(count: 5)
        var random = SeededGenerator(seed: 1)
        for (state, expected) in [(UInt8(2), UInt32(42)), (3, 43), (4, 44)] {
            var actions: [SwimAction] = []
            let accuser = state == 2 ? node(3) : nil
            let bytes = gossip([(state, node(0), expected - 1, accuser)])
            withCoreContext(at: start, into: &actions) { swim.receive(bytes, from: node(1), &$0) }
            actions = []
            withCoreContext(at: start, into: &actions) {
                swim.receive([1] + [0, 0, 0, 0] + [0, 0, 0, 9] + [0], from: node(1), &$0)
            }
            guard case .send(_, let answer) = actions.last else {
                Issue.record("a ping is answered")
                return
            }
            #expect(answer.first == 2)
            #expect(Array(answer[1..<5]) == [0, 0, 0, UInt8(expected)])
            withCoreContext(at: start, random: &random, into: &actions) { swim.timeout(&$0) }
        }
        #expect(swim.localHealth == 1, "being suspected speaks against the own timing")
    }

    @Test("A message starts with the rumor that its receiver must refute")
    func rumorToRefuteIsSentFirst() {
        var swim = instance(count: 5)
        var actions: [SwimAction] = []
        let accused = (1...5).map { node($0) }.max() ?? node(1)
        let later = start + .milliseconds(1)
        withCoreContext(at: later, into: &actions) {
            swim.receive(gossip([(4, accused, 6, nil)]), from: accused, &$0)
        }
        let ping: [UInt8] = [1] + [0, 0, 0, 0] + [0, 0, 0, 9] + [0]
        withCoreContext(at: later, into: &actions) { swim.receive(ping, from: accused, &$0) }
        guard case .send(accused, let answer) = actions.last else {
            Issue.record("a ping is answered")
            return
        }
        #expect(Array(answer[10..<43]) == [4] + accused.bytes.bytes)
    }

    @Test("Rumors with incarnations far ahead are ignored", arguments: [UInt8(1), 3, 4])
    func ignoresFarFutureIncarnations(state: UInt8) {
        var swim = instance(count: 5)
        var actions: [SwimAction] = []
        let later = start + .seconds(60)
        for incarnation in [UInt32.max, 1 << 31, 1 << 25] {
            let bytes = gossip([
                (state, node(0), incarnation, nil), (state, node(3), incarnation, nil),
            ])
            withCoreContext(at: later, into: &actions) { swim.receive(bytes, from: node(1), &$0) }
        }
        #expect(swim.state(of: node(3)) == .alive)
        // A plausible rumor is still applied.
        withCoreContext(at: later, into: &actions) {
            swim.receive(gossip([(3, node(3), 0, nil)]), from: node(1), &$0)
        }
        #expect(swim.state(of: node(3)) == .dead)
        #expect(ownIncarnation(&swim, at: later) == 0)
        // The member itself may report any incarnation.
        withCoreContext(at: later, into: &actions) {
            swim.receive(gossip(incarnation: 1 << 30, []), from: node(3), &$0)
        }
        #expect(swim.state(of: node(3)) == .alive)
    }

    @Test("The maximum incarnation can be refuted by wrapping around")
    func maximumIncarnationWraps() {
        var swim = instance(count: 5, incarnation: .max)
        var actions: [SwimAction] = []
        withCoreContext(at: start, into: &actions) {
            swim.receive(gossip([(3, node(0), .max, nil)]), from: node(1), &$0)
        }
        #expect(ownIncarnation(&swim, at: start) == 0)
        let later = start + .seconds(60)
        // The member itself may report any incarnation, here the maximum.
        for incarnation in [1 << 31, UInt32.max] {
            withCoreContext(at: start, into: &actions) {
                swim.receive(gossip(incarnation: incarnation, []), from: node(2), &$0)
            }
        }
        withCoreContext(at: later, into: &actions) {
            swim.receive(gossip([(3, node(2), .max, nil)]), from: node(1), &$0)
        }
        #expect(swim.state(of: node(2)) == .dead)
        withCoreContext(at: later, into: &actions) {
            swim.receive(gossip([(1, node(2), 0, nil)]), from: node(1), &$0)
        }
        #expect(swim.state(of: node(2)) == .alive)
    }

    /// Returns the incarnation in the node's response to a ping.
    func ownIncarnation(_ swim: inout SwimInstance, at now: BootInstant) -> UInt32? {
        var actions: [SwimAction] = []
        let ping: [UInt8] = [1] + [0, 0, 0, 0] + [0, 0, 0, 9] + [0]
        withCoreContext(at: now, into: &actions) { swim.receive(ping, from: node(1), &$0) }
        guard case .send(_, let answer) = actions.last else { return nil }
        return answer[1..<5].reduce(0) { $0 << 8 | UInt32($1) }
    }

    @Test("A secondhand departure of a recently seen member is verified first")
    func verifiesSecondhandDeparture() {
        var swim = instance(count: 5)
        var actions: [SwimAction] = []
        var random = SeededGenerator(seed: 1)
        let goodbye = gossip([(4, node(2), 5, nil)])
        withCoreContext(at: start + .seconds(8), random: &random, into: &actions) {
            swim.timeout(&$0)
        }
        withCoreContext(at: start + .seconds(8), into: &actions) {
            swim.receive(goodbye, from: node(1), &$0)
        }
        #expect(swim.state(of: node(2)) == .alive)
        let told = actions.contains { action in
            if case .send(let target, _) = action { target == node(2) } else { false }
        }
        #expect(told, "it can refute what is said")
        // The member either responds in time or does not.
        for answers in [true, false] {
            var waiting = swim
            if answers {
                withCoreContext(at: start + .milliseconds(8_100), into: &actions) {
                    waiting.heard(from: node(2), &$0)
                }
            }
            withCoreContext(at: start + .milliseconds(8_600), random: &random, into: &actions) {
                waiting.timeout(&$0)
            }
            #expect(waiting.state(of: node(2)) == (answers ? .alive : .left))
        }
        // A secondhand departure of a long-idle member is applied at once.
        var silent = swim
        withCoreContext(at: start + .seconds(11), into: &actions) {
            silent.receive(goodbye, from: node(1), &$0)
        }
        #expect(silent.state(of: node(2)) == .left)
        withCoreContext(at: start + .seconds(9), into: &actions) {
            swim.receive(goodbye, from: node(2), &$0)
        }
        #expect(swim.state(of: node(2)) == .left, "it says so itself")
    }

    @Test("A recently seen member is suspected before it is declared dead")
    func suspectsBeforeDeclaringDead() {
        var swim = instance(count: 5)
        var actions: [SwimAction] = []
        let death = gossip([(3, node(2), 5, nil)])
        for offset in [Int64(5), 6] {
            withCoreContext(at: start + .seconds(offset), into: &actions) {
                swim.receive(death, from: node(1), &$0)
            }
            #expect(swim.state(of: node(2)) == .suspect)
        }
        var silent = swim
        withCoreContext(at: start + .seconds(7), into: &actions) {
            silent.receive(death, from: node(1), &$0)
        }
        #expect(silent.state(of: node(2)) == .dead)
        withCoreContext(at: start + .seconds(7), into: &actions) { swim.heard(from: node(2), &$0) }
        #expect(swim.state(of: node(2)) == .alive)
    }

    @Test("Packets in flight do not revive a member that left, but later packets do")
    func leaveGrace() {
        var swim = instance(count: 5)
        var actions: [SwimAction] = []
        withCoreContext(at: start, into: &actions) {
            swim.receive(gossip([(4, node(2), 0, nil)]), from: node(2), &$0)
        }
        withCoreContext(at: start + .seconds(1), into: &actions) { swim.heard(from: node(2), &$0) }
        #expect(swim.state(of: node(2)) == .left)
        withCoreContext(at: start + .seconds(6), into: &actions) { swim.heard(from: node(2), &$0) }
        #expect(swim.state(of: node(2)) == .alive)
    }

    @Test("A restarted member becomes alive again with its new session")
    func restart() throws {
        var swim = instance(count: 1)
        var restarted = SwimInstance(local: node(1), incarnation: 0, at: start)
        restarted.admit(node(0))
        let now = start + .seconds(1)
        var actions: [SwimAction] = []
        withCoreContext(at: start, into: &actions) {
            swim.receive(gossip([(4, node(1), 7, nil)]), from: node(1), &$0)
        }
        let question = try onlyMessage {
            withCoreContext(at: now, into: &$0) { swim.sessionBegan(with: node(1), &$0) }
        }
        #expect(swim.state(of: node(1)) == .left, "the session may be older than the farewell")
        let answer = try onlyMessage {
            withCoreContext(at: now, into: &$0) { restarted.receive(question, from: node(0), &$0) }
        }
        withCoreContext(at: now, into: &actions) { swim.receive(answer, from: node(1), &$0) }
        #expect(swim.state(of: node(1)) == .alive)
    }

    /// Returns the single message that an input triggers.
    private func onlyMessage(_ input: (inout [SwimAction]) -> Void) throws -> [UInt8] {
        var actions: [SwimAction] = []
        input(&actions)
        let messages = actions.compactMap { action in
            if case .send(_, let message) = action { message } else { nil }
        }
        try #require(messages.count == 1)
        return messages[0]
    }

    @Test("Independent accusers shorten a suspicion, but repeated accusations do not")
    func accusers() {
        // With 21 members the minimum is 4 * log10(22) = 5.37 s and the maximum is six times that.
        // Two confirmations reduce the timeout to the minimum.
        let now = start + .seconds(30)
        func death(_ accusers: [UInt64]) -> Duration? {
            var swim = instance(count: 21)
            var actions: [SwimAction] = []
            var random = SeededGenerator(seed: 1)
            for accuser in accusers {
                let bytes = gossip([(2, node(2), 0, node(accuser))])
                withCoreContext(at: now, into: &actions) { swim.receive(bytes, from: node(1), &$0) }
            }
            var clock = now
            while clock < now + .seconds(60), swim.state(of: node(2)) == .suspect {
                clock = clock + .milliseconds(10)
                for other in 3...21 {
                    withCoreContext(at: clock, into: &actions) {
                        swim.heard(from: node(UInt64(other)), &$0)
                    }
                }
                withCoreContext(at: clock, into: &actions) { swim.heard(from: node(1), &$0) }
                withCoreContext(at: clock, random: &random, into: &actions) { swim.timeout(&$0) }
            }
            return swim.state(of: node(2)) == .dead ? clock - now : nil
        }
        let alone = death([3])
        let repeated = death([3, 3, 3])
        let three = death([3, 4, 5])
        #expect(alone == repeated)
        #expect((three ?? .zero) >= .milliseconds(5_300))
        #expect((three ?? .seconds(99)) <= .milliseconds(5_500))
        #expect((alone ?? .zero) > (three ?? .seconds(99)))
    }

    @Test("A node that was suspended restarts its suspicions instead of expiring them")
    func stall() {
        var swim = instance(count: 5)
        var actions: [SwimAction] = []
        var random = SeededGenerator(seed: 1)
        let now = start + .seconds(2)
        withCoreContext(at: now, into: &actions) {
            swim.receive(gossip([(2, node(2), 0, node(3))]), from: node(1), &$0)
        }
        #expect(swim.state(of: node(2)) == .suspect)
        let awake = now + .seconds(300)
        withCoreContext(at: awake, random: &random, into: &actions) { swim.timeout(&$0) }
        #expect(swim.state(of: node(2)) == .suspect)
        withCoreContext(at: awake + .milliseconds(50), into: &actions) {
            swim.heard(from: node(2), &$0)
        }
        #expect(swim.state(of: node(2)) == .alive)
    }

    @Test("An acknowledgment has a summary instead of table rows")
    func summaries() throws {
        var swim = instance(count: 5)
        let ping = SwimMessage(kind: .ping(sequence: 9), incarnation: 0).encode()
        var unused: [SwimAction] = []
        // Drain the queued rumors.
        for _ in 0..<10 {
            withCoreContext(at: start, into: &unused) { swim.receive(ping, from: node(1), &$0) }
        }
        let bytes = try onlyMessage {
            withCoreContext(at: start, into: &$0) { swim.receive(ping, from: node(1), &$0) }
        }
        let ack = try SwimMessage(decoding: bytes, sender: node(0))
        #expect(ack.summary != nil && ack.rumors.isEmpty)
    }

    @Test("A new node asks for the table once it stops admitting members, and gets all of it")
    func tableTransfer() throws {
        var full = instance(count: 200)
        var (new, request) = try newNode(members: 200)
        var rows: [SwimAction] = []
        withCoreContext(at: start, into: &rows) { full.receive(request, from: node(1), &$0) }
        var unused: [SwimAction] = []
        for case .send(_, let bytes) in rows {
            withCoreContext(at: start + .seconds(1), into: &unused) {
                new.receive(bytes, from: node(0), &$0)
            }
        }
        #expect(new.table.count { $0.state == .alive } == 200)
    }

    @Test("A flood of requests for the table gets eight responses")
    func tableRequestLimit() throws {
        var full = instance(count: 200)
        let request = try newNode(members: 200).request
        let responses = (0..<100).count { _ in
            var rows: [SwimAction] = []
            withCoreContext(at: start, into: &rows) { full.receive(request, from: node(1), &$0) }
            return !rows.isEmpty
        }
        #expect(responses == 8)
    }

    /// Returns node 1, which has seen only node 0, and its first request for the table.
    private func newNode(members: UInt64) throws -> (swim: SwimInstance, request: [UInt8]) {
        var swim = SwimInstance(local: node(1), at: start)
        for number in 0...members where number != 1 { swim.admit(node(number)) }
        swim.noteIntroduction(of: node(0))
        swim.setProbePlan(ProbePlan(targets: [node(0)]), at: start)
        var actions: [SwimAction] = []
        withCoreContext(at: start, into: &actions) { swim.heard(from: node(0), &$0) }
        var random = SeededGenerator(seed: 1)
        func requests(after milliseconds: Int) throws -> [[UInt8]] {
            actions = []
            withCoreContext(
                at: start + .milliseconds(milliseconds), random: &random, into: &actions
            ) { swim.timeout(&$0) }
            return try actions.compactMap { action in
                guard case .send(_, let bytes) = action else { return nil }
                let message = try SwimMessage(decoding: bytes, sender: node(1))
                return message.kind == .gossip && message.summary != nil ? bytes : nil
            }
        }
        #expect(try requests(after: 500).isEmpty)
        let request = try #require(try requests(after: 1_000).first)
        return (swim, request)
    }

    @Test(
        "A metered neighbor is told of a death or departure as soon as it takes effect",
        arguments: [MemberState.suspect, .dead, .left])
    func meteredNeighborIsTold(reported: MemberState) throws {
        var swim = instance(count: 5)
        var random = SeededGenerator(seed: 1)
        var actions: [SwimAction] = []
        var now = start + .seconds(5)
        let gone: [MemberState?] = [.dead, .left]
        swim.setProbePlan(ProbePlan(targets: [node(1), node(3)], metered: [node(3)]), at: now)
        withCoreContext(at: now, random: &random, into: &actions) { swim.timeout(&$0) }
        let report = gossip([(reported.rawValue, node(2), 5, reported == .suspect ? node(1) : nil)])
        withCoreContext(at: now, into: &actions) { swim.receive(report, from: node(1), &$0) }
        for _ in 0..<1_000 where !gone.contains(swim.state(of: node(2))) {
            now = max(now, try #require(swim.deadline))
            actions = []
            withCoreContext(at: now, into: &actions) { swim.heard(from: node(1), &$0) }
            withCoreContext(at: now, random: &random, into: &actions) { swim.timeout(&$0) }
        }
        let change = try #require(
            actions.firstIndex { if case .memberChanged(node(2), _) = $0 { true } else { false } })
        let told = try actions[change...].flatMap { action -> [Rumor] in
            guard case .send(node(3), let bytes) = action else { return [] }
            return try SwimMessage(decoding: bytes, sender: node(0)).rumors
        }
        #expect(told.contains { $0.subject == node(2) && gone.contains($0.state) })
    }

    @Test("A metered node repeats its request for an unknown member's row at growing intervals")
    func meteredNodeRepeatsRequest() throws {
        var swim = instance(count: 1)
        var random = SeededGenerator(seed: 1)
        var now = start
        swim.noteIntroduction(of: node(1))
        swim.setProbePlan(ProbePlan(targets: [node(1)], metered: [node(1)]), at: now)
        func requests(within seconds: Int) throws -> Int {
            var actions: [SwimAction] = []
            for _ in 0..<seconds {
                now = now + .seconds(1)
                withCoreContext(at: now, into: &actions) { swim.heard(from: node(1), &$0) }
                withCoreContext(at: now, random: &random, into: &actions) { swim.timeout(&$0) }
            }
            return try actions.count { action in
                guard case .send(_, let bytes) = action else { return false }
                return try SwimMessage(decoding: bytes, sender: node(0)).summary != nil
            }
        }
        _ = try requests(within: 100)
        swim.admit(node(2))
        #expect(try requests(within: 60) == 4)
        #expect(try requests(within: 3_600) == 9)
        #expect(try requests(within: 3_600) == 6)
        swim.expel(node(2))
        #expect(try requests(within: 3_600) == 0)
    }

    @Test("An expelled member is removed from the table immediately")
    func expel() {
        var swim = instance(count: 3)
        swim.expel(node(2))
        #expect(swim.state(of: node(2)) == nil)
        #expect(swim.table.map(\.node) == [node(1), node(3)].sorted())
    }

    @Test("The member table is limited to 4,096 entries")
    func memberTableIsBounded() {
        var swim = SwimInstance(local: node(0), at: start)
        var admitted = 0
        for number in 1...4_200 where swim.admit(node(UInt64(number))) { admitted += 1 }
        #expect(admitted == 4_096)
    }
}
