import MeshBase
import StateComparison
import Testing
import WireGuard

/// A search on a simulated path that acknowledges each probe that fits.
private struct SimulatedPath {
    var search = PathMTUSearch(full: 1452)
    var now = BootInstant(nanoseconds: 1_000_000_000)
    /// The largest datagram that passes; 0 for a dead path.
    var carries: Int
    var roundTrip: Duration = .milliseconds(20)
    var bytesSent: UInt64 = 0
    private(set) var probes: [Int] = []
    private(set) var limits: [Int] = []
    private(set) var isUnusable = false
    private var answers: [(BootInstant, UInt32)] = []

    init(carries: Int) {
        self.carries = carries
    }

    mutating func begin() {
        var actions: [PathMTUAction] = []
        search.begin(at: now, into: &actions)
        carryOut(actions)
    }

    mutating func run(for duration: Duration, bytesPerSecond: UInt64 = 0) {
        let end = now + duration
        while now < end {
            let next = min(answers.first?.0 ?? end, search.deadline ?? end, end)
            bytesSent += UInt64((next - now) / .milliseconds(1)) * bytesPerSecond / 1000
            now = max(now, next)
            var actions: [PathMTUAction] = []
            if let (due, number) = answers.first, due <= now {
                answers.removeFirst()
                search.receive(answerTo: number, at: now, into: &actions)
            }
            search.timeout(at: now, bytesSent: bytesSent, into: &actions)
            carryOut(actions)
        }
    }

    private mutating func carryOut(_ actions: [PathMTUAction]) {
        for action in actions {
            switch action {
            case .probe(let size, let number):
                probes.append(size)
                bytesSent += UInt64(size)
                if size <= carries { answers.append((now + roundTrip, number)) }
            case .limitChanged(let limit): limits.append(limit)
            case .unusable: isUnusable = true
            }
        }
    }
}

@Suite("Path MTU discovery")
struct PathMTUTests {
    @Test("The search stops after one probe if the full size fits")
    func fullPath() {
        var world = SimulatedPath(carries: 1452)
        world.begin()
        world.run(for: .seconds(3600))
        #expect(world.probes == [1452])
        #expect(world.search.limit == 1452 && world.limits.isEmpty)
    }

    @Test(
        "The search finds a smaller MTU to within 16 bytes without exceeding it",
        arguments: [1232, 1233, 1247, 1248, 1252, 1300, 1372, 1400, 1444, 1451])
    func smallerPath(carries: Int) {
        var world = SimulatedPath(carries: carries)
        world.begin()
        world.run(for: .seconds(12))
        #expect(world.search.limit <= carries && world.search.limit > carries - 16)
        // The limit drops to the base size first and never exceeds a confirmed size.
        #expect(world.limits.first == 1232)
        #expect(world.limits.allSatisfy { $0 <= carries })
        #expect(world.probes.count <= 20)
    }

    @Test("The search finds an MTU below the base size", arguments: [820, 821, 972, 1_200, 1_231])
    func narrowPath(carries: Int) {
        var world = SimulatedPath(carries: carries)
        world.begin()
        world.run(for: .seconds(15))
        #expect(world.search.limit <= carries && world.search.limit > carries - 16)
        #expect(!world.isUnusable)
    }

    @Test(
        "The search ends with the right size if acknowledgments arrive after the timeout",
        arguments: [972, 1_300, 1_452], [700, 1_600, 3_500])
    func slowPath(carries: Int, roundTripMilliseconds: Int) {
        var world = SimulatedPath(carries: carries)
        world.roundTrip = .milliseconds(roundTripMilliseconds)
        world.begin()
        world.run(for: .seconds(120))
        #expect(world.search.limit <= carries && world.search.limit > carries - 16)
        #expect(!world.isUnusable && world.probes.count <= (carries == 1_452 ? 10 : 60))
    }

    @Test("A path that cannot carry a relayed hello is unusable")
    func unusablePath() {
        var world = SimulatedPath(carries: 819)
        world.begin()
        world.run(for: .seconds(9))
        #expect(world.isUnusable)
    }

    @Test("An outage during the search does not lower the limit")
    func outage() {
        var world = SimulatedPath(carries: 0)
        world.begin()
        world.run(for: .seconds(5))
        world.carries = 1452
        world.run(for: .seconds(1))
        #expect(world.limits == [1232, 1452])
    }

    @Test("The full size returns after an outage that loses only its probes")
    func shortOutage() {
        var world = SimulatedPath(carries: 0)
        world.begin()
        world.run(for: .milliseconds(1_200))
        world.carries = 1452
        world.run(for: .seconds(1))
        #expect(world.limits.first == 1232 && world.search.limit == 1452)
    }

    @Test("A black hole is detected within 20 s of traffic, and recovery within 10 minutes")
    func blackHole() {
        var world = SimulatedPath(carries: 1452)
        world.begin()
        world.run(for: .seconds(60), bytesPerSecond: 100_000)
        #expect(world.search.limit == 1452)
        world.carries = 1300
        world.run(for: .seconds(20), bytesPerSecond: 100_000)
        #expect(world.search.limit <= 1300)
        world.carries = 1452
        world.run(for: .seconds(605), bytesPerSecond: 100_000)
        #expect(world.search.limit == 1452)
    }

    @Test("Two lost probes do not lower the limit")
    func loss() {
        var world = SimulatedPath(carries: 0)
        world.begin()
        world.run(for: .milliseconds(900))
        world.carries = 1452
        // The third and last try passes.
        world.run(for: .seconds(1))
        #expect(world.probes == [1452, 1452, 1452])
        #expect(world.search.limit == 1452 && world.limits.isEmpty)
    }

    @Test("On a dead path, the limit falls to the base size and probing stops")
    func deadPathFallsBackToBaseSize() {
        var world = SimulatedPath(carries: 0)
        world.begin()
        world.run(for: .seconds(30))
        #expect(world.search.limit == PathMTUSearch.base)
        let count = world.probes.count
        world.run(for: .seconds(300))
        #expect(world.probes.count == count)
    }

    @Test("Acknowledgments of unknown probes are ignored")
    func ignoresUnknownMTUProbeAcks() {
        var world = SimulatedPath(carries: 1300)
        world.begin()
        world.run(for: .milliseconds(10))
        for number: UInt32 in [0, 2, 77, .max] {
            let before = StateSnapshot(world.search)
            var actions: [PathMTUAction] = []
            world.search.receive(answerTo: number, at: world.now, into: &actions)
            let after = StateSnapshot(world.search)
            #expect(after.changes(since: before) == [] && actions.isEmpty)
        }
    }
}
