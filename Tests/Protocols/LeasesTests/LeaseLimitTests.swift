import Leases
import MeshBase
import Prerequisites
import SimulationSupport
import Testing
import Voting

/// The founder is the only voter. Machine 1 is an honest agent, and the others are malicious.
@Suite("Lease limits for non-voters")
struct LeaseLimitTests {
    private struct Site {
        private var boards: [LeaseManager] = []
        private var random = SeededGenerator(seed: 1)
        private var session: UInt64 = 0
        private var voters: [UInt8]?
        private(set) var record: [UInt8]?
        private(set) var now = BootInstant.zero + .seconds(1)
        /// Bytes that reach the voter's disk: whole blocks, twice.
        private(set) var written = 0

        init() {
            boards = [0, 1].map { board($0) }
            for machine in boards.indices {
                step(machine) { board, context in
                    board.founded(generation: 1, founder: nodeID(0), &context)
                }
            }
            pass(.seconds(30))
        }

        private func board(_ machine: Int) -> LeaseManager {
            LeaseManager(
                configuration: LeaseConfiguration(
                    meshID: testMesh, node: nodeID(machine), mayVote: true),
                record: machine == 0 ? record : nil, voters: machine == 0 ? voters : nil, at: now,
                signer: KeyedHashSigner(node: nodeID(machine)))
        }

        mutating func pass(_ time: Duration) { now = now + time }

        mutating func restartVoter() {
            boards[0] = board(0)
            pass(.seconds(30))
        }

        mutating func say(_ body: LeaseMessage.Body, as member: Int) {
            deliver(LeaseMessage(generation: 1, epoch: 1, body: body).encode(), from: member, to: 0)
        }

        /// Acquires and releases the lease.
        ///
        /// - Returns: its fencing number; `nil` if it was not acquired within a minute.
        mutating func lock(_ name: String, on machine: Int = 1) -> UInt64? {
            session += 1
            let session = session
            defer {
                step(machine) { $0.release(name, session: session, &$1) }
            }
            for _ in 0..<600 {
                var status: LeaseStatus?
                step(machine) {
                    status = $0.campaign(name, session: session, &$1)
                }
                if status?.phase == .held { return status?.number }
                pass(.milliseconds(100))
            }
            return nil
        }

        private mutating func deliver(_ bytes: [UInt8], from sender: Int, to machine: Int) {
            step(machine) {
                $0.receive(bytes, from: nodeID(sender), &$1)
            }
        }

        private mutating func step(
            _ machine: Int,
            _ input: (inout LeaseManager, inout LeaseContext)
                ->
                Void
        ) {
            var actions: [LeaseAction] = []
            var (board, rng) = (boards[machine], random)
            withCoreContext(at: now, random: &rng, into: &actions) { input(&board, &$0) }
            (boards[machine], random) = (board, rng)
            for action in actions {
                switch action {
                case .persist(let bytes) where machine == 0:
                    record = bytes
                    written += 2 * 4_096 * ((bytes.count + 53 + 4_095) / 4_096)
                case .persistVoters(let bytes) where machine == 0: voters = bytes
                case .send(nodeID(1 - machine), let bytes):
                    deliver(bytes, from: machine, to: 1 - machine)
                default: break
                }
            }
        }
    }

    private func ballot(_ round: UInt32, of member: Int = 2) -> Ballot {
        Ballot(round: round, node: nodeID(member))
    }

    private func number(_ number: UInt64) -> LeaseMessage.Value {
        .lease(LeaseState(number: number, holder: nil))
    }

    @Test(
        "A huge ballot cannot exhaust the rounds",
        arguments: [Ballot.roundLimit, Ballot.roundLimit - 1, 0x4000_0000, 0x4000_0001] as [UInt32])
    func hugeBallotCannotExhaustRounds(_ round: UInt32) {
        var site = Site()
        for _ in 0..<100 {
            site.say(.prepare(.lease("job"), ballot(round)), as: 2)
            site.say(.accept(.lease("job"), ballot(round), number(0)), as: 2)
            site.say(.prepare(.voters, ballot(round)), as: 2)
        }
        for expected: UInt64 in 1...20 { #expect(site.lock("job") == expected) }
        #expect(site.lock("other", on: 0) == 1)
        site.restartVoter()
        #expect(site.lock("job") == 21)
    }

    @Test(
        "A huge value cannot exhaust the fencing numbers",
        arguments: [LeaseState.numberLimit, 0x8000_0000, 0x4000_0000] as [UInt64])
    func hugeValueCannotExhaustFencingNumbers(_ value: UInt64) {
        var site = Site()
        site.say(.prepare(.lease("job"), ballot(1)), as: 2)
        for _ in 0..<100 { site.say(.accept(.lease("job"), ballot(1), number(value)), as: 2) }
        let first = site.lock("job") ?? 0
        #expect((1..<0x8000_0000).contains(first), "the numbers of the next generation are larger")
        for count: UInt64 in 1...20 { #expect(site.lock("job") == first + count) }
        site.restartVoter()
        #expect(site.lock("job") == first + 21)
    }

    @Test("A non-voter cannot make itself a voter")
    func nonVoterCannotPromoteItself() {
        var site = Site()
        let before = site.record
        site.say(.prepare(.voters, ballot(1)), as: 2)
        site.say(.accept(.voters, ballot(1), .voters([nodeID(0), nodeID(2)].sorted())), as: 2)
        #expect(site.record == before)
    }

    /// Other voters' windows may have advanced further than this one's.
    @Test("A lagging voter catches up as a request is retransmitted")
    func laggingVoterCatchesUp() {
        var site = Site()
        let before = site.record
        let request = LeaseMessage.Body.prepare(.lease("job"), ballot(0x4000_0000 + 1_000))
        for _ in 0..<50 { site.say(request, as: 2) }
        #expect(site.record == before)
        for _ in 0..<50 { site.say(request, as: 2) }
        #expect(site.record != before)
    }

    /// The previous release stored any number that it could decode.
    @Test("No fencing number above the decoder's limit is issued")
    func fencingNumbersStayDecodable() {
        var site = Site()
        site.say(.accept(.lease("job"), ballot(1, of: 0), number(LeaseState.numberLimit)), as: 0)
        #expect(site.lock("job", on: 0) == nil)
        site.restartVoter()
        #expect(site.lock("other", on: 0) == 1)
    }

    @Test(
        "Ten minutes of requests cost the voter's disk less than 40 MB",
        .needsReleaseBuild, arguments: [(1, 1), (1, 200), (1_000, 1), (1_000, 200)])
    func floods(members: Int, names: Int) {
        var site = Site()
        for round in 1...12_000 {
            let member = 2 + round % members
            let key = LeaseMessage.Key.lease(String(repeating: "n", count: 60) + "\(round % names)")
            let ballot = ballot(UInt32(round), of: member)
            site.say(.prepare(key, ballot), as: member)
            site.say(.accept(key, ballot, number(UInt64(round))), as: member)
            site.pass(.milliseconds(50))
        }
        #expect((20_000_000..<40_000_000).contains(site.written))
        #expect(site.lock("job", on: 0) == 1, "voters are not limited")
        #expect(site.lock("job") == 2)
    }

    @Test("One member cannot use up the whole write budget")
    func memberCannotExhaustWriteBudget() {
        var site = Site()
        for round: UInt32 in 1...2_000 { site.say(.prepare(.lease("own"), ballot(round)), as: 2) }
        let before = site.record
        site.say(.prepare(.lease("own"), ballot(2_001)), as: 2)
        #expect(site.record == before)
        site.say(.prepare(.lease("job"), ballot(1, of: 3)), as: 3)
        #expect(site.record != before)
    }
}
