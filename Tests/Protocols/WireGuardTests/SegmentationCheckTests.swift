import MeshBase
import Prerequisites
import StateComparison
import Testing
import WireGuard

/// A check on a simulated path with bulk traffic and configurable loss.
private struct SimulatedBulkPath {
    /// Whether a probe arrives. `turn` is its position in the round's send order.
    typealias DeliveryRule = (_ isBatched: Bool, _ turn: Int, _ random: inout SeededGenerator) ->
        Bool

    var check = SegmentationCheck()
    var now = BootInstant(nanoseconds: 1_000_000_000)
    var answerTime = Duration.milliseconds(20)
    var arrives: DeliveryRule
    private(set) var probes = 0
    private(set) var changes: [BootInstant] = []
    private var answers: [(BootInstant, UInt32)] = []
    private var random: SeededGenerator

    init(seed: UInt64 = 1, arrives: @escaping DeliveryRule) {
        self.arrives = arrives
        random = SeededGenerator(seed: seed)
    }

    mutating func run(for duration: Duration, isBulk: Bool = true) {
        let end = now + duration
        var nextBulk = now
        while now < end {
            var actions: [SegmentationAction] = []
            if isBulk, nextBulk <= now {
                check.bulkSent(at: now, into: &actions)
                nextBulk = now + .seconds(1)
            }
            while let (due, number) = answers.first, due <= now {
                answers.removeFirst()
                check.receive(answerTo: number, at: now, into: &actions)
            }
            check.timeout(at: now, into: &actions)
            carryOut(actions)
            let next = earlier(answers.first?.0, earlier(check.deadline, isBulk ? nextBulk : nil))
            now = min(next ?? end, end)
        }
    }

    private mutating func carryOut(_ actions: [SegmentationAction]) {
        var turn = 0
        for action in actions {
            switch action {
            case .probe(let first, let isBatched):
                for position in 0..<SegmentationCheck.runLength {
                    probes += 1
                    if arrives(isBatched, turn, &random) {
                        answers.append((now + answerTime, first + UInt32(position)))
                    }
                    turn += 1
                }
            case .changed: changes.append(now)
            }
        }
    }
}

extension SeededGenerator {
    fileprivate mutating func hits(percent: UInt64) -> Bool { next() % 100 < percent }
}

@Suite("UDP GSO check")
struct SegmentationCheckTests {
    /// The counts are out of ten probes of each kind.
    @Test(
        "A round is judged by comparing GSO probes with single probes",
        arguments: [
            (joined: 10, single: 10, says: true), (9, 10, true), (7, 10, true), (10, 0, true),
            // Clearly worse than single ones on the same path.
            (0, 10, false), (1, 10, false), (5, 10, false), (6, 10, false), (0, 4, false),
            // Bad for both.
            (5, 7, true), (4, 7, nil), (0, 3, nil), (0, 0, nil), (4, 4, nil),
        ] as [(joined: Int, single: Int, says: Bool?)])
    func comparesGSOWithSingleProbes(joined: Int, single: Int, says: Bool?) {
        #expect(SegmentationCheck.isReliable(joined: joined, single: single) == says)
    }

    @Test("Probes are sent only during bulk traffic, every ten minutes")
    func probesOnlyDuringBulkTraffic() {
        var world = SimulatedBulkPath { _, _, _ in true }
        world.run(for: .seconds(3600), isBulk: false)
        #expect(world.probes == 0)
        world.run(for: .seconds(599))
        #expect(world.probes == 20)
        world.run(for: .seconds(2400))
        #expect(world.probes == 100)
        #expect(world.check.isUsable && world.changes.isEmpty)
    }

    /// Each batch loses all its datagrams, or all but the first, with optional random loss on top.
    @Test(
        "GSO is disabled within seconds if the kernel corrupts batches", arguments: [0, 1],
        [UInt64(0), 1, 10, 30])
    func corruptBatchesDisableGSO(spared: Int, loss: UInt64) {
        for seed in 1...50 {
            var world = SimulatedBulkPath(seed: UInt64(seed)) { isBatched, turn, random in
                let isGarbled = isBatched && turn % SegmentationCheck.runLength >= spared
                return !isGarbled && !random.hits(percent: loss)
            }
            let start = world.now
            world.run(for: .seconds(10))
            #expect(!world.check.isUsable, "seed \(seed)")
            let limit = Duration.seconds(loss == 0 ? 2 : 9)
            #expect(world.changes.count == 1 && world.changes[0] - start <= limit)
        }
    }

    @Test("Working GSO is enabled again after ten minutes, or immediately on a new path")
    func reenablesWorkingGSO() {
        for isOtherPath in [false, true] {
            var world = SimulatedBulkPath { isBatched, _, _ in !isBatched }
            world.run(for: .seconds(5))
            #expect(!world.check.isUsable)
            world.run(for: .seconds(1200))
            #expect(!world.check.isUsable && world.changes.count == 1)
            world.arrives = { _, _, _ in true }
            if isOtherPath { world.check.pathChanged() }
            #expect(!world.check.isUsable, "until it is known")
            world.run(for: isOtherPath ? .seconds(2) : .seconds(601))
            #expect(world.check.isUsable && world.changes.count == 2)
        }
    }

    private static var harmless: [(String, SimulatedBulkPath.DeliveryRule)] {
        [
            ("1 % is lost", { _, _, random in !random.hits(percent: 1) }),
            ("5 % are lost", { _, _, random in !random.hits(percent: 5) }),
            ("20 % are lost", { _, _, random in !random.hits(percent: 20) }),
            ("half is lost", { _, _, random in !random.hits(percent: 50) }),
            ("nothing arrives", { _, _, _ in false }),
            ("a full queue takes the first ten", { _, turn, _ in turn < 10 }),
            ("a full queue takes the first three", { _, turn, _ in turn < 3 }),
            ("a policer passes every third", { _, turn, _ in turn % 3 == 0 }),
            (
                "congestion hits runs twice as hard",
                { isBatched, _, random in !random.hits(percent: isBatched ? 20 : 10) }
            ),
        ]
    }

    @Test(
        "Loss that affects both kinds of probe does not disable GSO", .needsReleaseBuild,
        arguments: harmless.indices)
    func harmlessLoss(index: Int) {
        let (label, fate) = SegmentationCheckTests.harmless[index]
        for seed in 1...30 {
            var world = SimulatedBulkPath(seed: UInt64(seed), arrives: fate)
            world.run(for: .seconds(7200))
            #expect(world.changes.isEmpty, "\(label), seed \(seed)")
        }
    }

    /// Every third round loses ten probes in a row, wherever the burst begins.
    @Test("Bursts of loss do not disable GSO")
    func bursts() {
        for seed in 1...30 {
            var start = 0
            var world = SimulatedBulkPath(seed: UInt64(seed)) { _, turn, random in
                if turn == 0 { start = Int(random.next() % 90) - 10 }
                return !(start..<start + 10).contains(turn)
            }
            world.run(for: .seconds(7200))
            #expect(world.changes.isEmpty, "seed \(seed)")
        }
    }

    @Test("A slow path passes the check in one round", arguments: [1_500, 4_000])
    func slowPath(roundTripMilliseconds: Int) {
        var world = SimulatedBulkPath { _, _, _ in true }
        world.answerTime = .milliseconds(roundTripMilliseconds)
        world.run(for: .seconds(600))
        #expect(world.check.isUsable && world.changes.isEmpty)
        #expect(world.probes == 20)
    }

    @Test("Acknowledgments of unknown probes are ignored")
    func ignoresUnknownGSOProbeAcks() {
        var check = SegmentationCheck()
        var actions: [SegmentationAction] = []
        let now = BootInstant(nanoseconds: 1)
        check.receive(answerTo: 1 << 31, at: now, into: &actions)
        check.bulkSent(at: now, into: &actions)
        #expect(actions.count == 2)
        let before = StateSnapshot(check)
        let last: UInt32 = 1 << 31
        for number in [0, 1, 7, last - 1, last + 20, UInt32.max] {
            check.receive(answerTo: number, at: now, into: &actions)
        }
        let after = StateSnapshot(check)
        #expect(after.changes(since: before) == [] && actions.count == 2)
    }
}
