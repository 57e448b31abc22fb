@_spi(Simulation) import Bootstrap
@_spi(Simulation) import Leases
import MeshBase
import SimulationSupport

/// A deterministic simulation of lease boards with a virtual network, clocks and disks, and of jobs
/// that compete for one lease. Time is in simulated milliseconds. The last machine is not a server
/// and never votes.
///
/// It checks that no two jobs run at once, that fencing numbers only increase, and that every
/// machine knows the voters in the end.
package struct LeaseSimulation {
    enum Event {
        case deliver(to: Int, from: NodeID, [UInt8])
        case timer(machine: Int, life: Int)
        case worker(machine: Int, life: Int)
        case crash(machine: Int)
        case restart(machine: Int)
        case replace(machine: Int)
        /// All other machines restart quickly.
        case dip(survivor: Int)
        case partition([Int])
        case reachability
        case heal
    }

    struct Machine {
        var identity: NodeID
        var board: LeaseManager?
        var record: [UInt8]?
        var voters: [UInt8]?
        /// The voter list while the disk is too full to store it. It is lost in a crash.
        var unsavedVoters: [UInt8]?
        var life = 0
        var clock = SimulatedClock()
        var timerAt: Int?
        var random: SeededGenerator
        /// The session of this machine's job.
        var session: UInt64 = 0
        var runsUnder: UInt64?
        /// The simulated time until which the supervisor lets the job run.
        var runsUntil = 0
        var endsAt = 0
    }

    var rng: SplitMix64
    var queue = EventQueue<Event>()
    var machines: [Machine] = []
    var groups: [Int]
    var now = 0
    var link = LinkFaults(
        loss: 0, duplication: 0.05, slowness: 0.05, delay: 1...40, slowDelay: 200...4_000)
    var nextIdentity: Int
    var isHealing = false
    var rules: LeaseRules
    package private(set) var violation: String?
    /// The human-readable trace, if enabled.
    package private(set) var trace: [String] = []
    private let recordsTrace: Bool
    private let hasFullDisks: Bool
    var highest: UInt64 = 0
    package private(set) var starts = 0
    var startsAfterHealing = 0
    package private(set) var events = 0
    /// The highest voter epoch so far.
    package private(set) var epoch: UInt32 = 1
    var voters = [BootstrapSimulation.node(0)]
    /// The epoch shortly before the end, which every machine must have received.
    private var lateEpoch: UInt32 = 1
    var replacements = 0
    let faultDuration = 60_000
    let healing = 40_000

    /// - Parameter hasFullDisks: Whether voter lists reach the disk late, or never if the machine
    ///   crashes first. Votes need no new disk space.
    package init(
        seed: UInt64, rules: LeaseRules = LeaseRules(), count: Int = 6,
        hasFullDisks: Bool = false, recordsTrace: Bool = false
    ) {
        self.recordsTrace = recordsTrace
        self.hasFullDisks = hasFullDisks
        rng = SplitMix64(seed ^ 0x1EA5E)
        self.rules = rules
        groups = [Int](repeating: 0, count: count)
        nextIdentity = count
        link.loss = Double.random(in: 0...0.3, using: &rng)
        for number in 0..<count {
            machines.append(
                Machine(
                    identity: BootstrapSimulation.node(number),
                    random: SeededGenerator(seed: seed &* 1_000 &+ UInt64(number))))
            add(.restart(machine: number), at: rng.span(0...2_000))
        }
        for _ in 0..<rng.pick(0..<14) {
            add(.crash(machine: rng.pick(0..<count)), at: rng.span(3_000...faultDuration))
        }
        for _ in 0..<rng.pick(0..<4) {
            add(.replace(machine: rng.pick(0..<count)), at: rng.span(10_000...faultDuration))
        }
        for _ in 0..<rng.pick(0..<4) {
            add(.dip(survivor: rng.pick(0..<count)), at: rng.span(5_000...faultDuration))
        }
        for _ in 0..<rng.pick(0..<10) {
            let start = rng.span(0...faultDuration)
            add(.partition((0..<count).map { _ in rng.pick(0..<2) }), at: start)
            add(
                .partition([Int](repeating: 0, count: count)), at: start + rng.span(500...20_000))
        }
        for time in stride(from: 500, through: faultDuration + healing, by: 1_000) {
            add(.reachability, at: time)
        }
        add(.heal, at: faultDuration)
    }

    /// A lease and an inquiry take one fifth of their real time. The other timers are chosen for this
    /// simulation's message delays and its one minute of faults.
    static var timing: LeaseTiming {
        var timing = LeaseTiming()
        timing.hold /= 5
        timing.renewal /= 5
        timing.resend = .milliseconds(150)
        timing.attempt = .milliseconds(900)
        timing.queryInterval = .milliseconds(300)
        timing.absence = .seconds(6)
        timing.inquiry /= 5
        return timing
    }

    /// Runs to the end, to the first violation, or for `steps` events.
    package mutating func run(steps: Int = .max) {
        while violation == nil, events < steps, let item = queue.popFirst() {
            now = Int(item.time.nanoseconds / 1_000_000)
            if now < faultDuration + healing - 12_000 { lateEpoch = epoch }
            guard now <= faultDuration + healing else { break }
            events += 1
            for index in machines.indices { endWork(index) }
            handle(item.event)
        }
        // Liveness is not required if a majority of the voters have lost their disks, or if full
        // disks have lost every copy of the newest voter list.
        let living = Set(machines.map(\.identity)).intersection(voters).count
        let isListLost = hasFullDisks && !machines.contains { $0.board?.voterEpoch == epoch }
        let canRecover = living > voters.count / 2 && !isListLost
        if violation == nil, startsAfterHealing == 0, canRecover {
            violation = "liveness: no node acquired the lease after the faults ended"
        }
        let outdated = machines.indices.filter {
            machines[$0].board.map { $0.voterEpoch < lateEpoch } ?? false
        }
        if violation == nil, canRecover, events < steps, !outdated.isEmpty {
            violation = "liveness: \(outdated.map { "n\($0)" }) never received change \(lateEpoch)"
        }
    }

    private mutating func add(_ event: Event, at milliseconds: Int) {
        queue.add(event, at: .zero + .milliseconds(Int64(milliseconds)))
    }

    private mutating func tell(_ text: @autoclosure () -> String) {
        if recordsTrace { trace.append("\(instant) \(text())") }
    }

    private mutating func handle(_ event: Event) {
        switch event {
        case .deliver(let to, let from, let bytes):
            step(to) { board, context in
                board.receive(bytes, from: from, &context)
            }
        case .timer(let machine, let life):
            guard machines[machine].life == life else { return }
            machines[machine].timerAt = nil
            step(machine) { board, context in
                board.timeout(&context)
            }
        case .worker(let machine, let life):
            guard machines[machine].life == life else { return }
            work(machine)
        case .crash(let machine):
            crash(machine)
            let isQuick = rng.chance(0.5)
            add(
                .restart(machine: machine), at: now + rng.span(50...(isQuick ? 500 : 12_000)))
        case .dip(let survivor):
            for machine in machines.indices where machine != survivor {
                crash(machine)
                add(.restart(machine: machine), at: now + rng.span(20...300))
            }
        case .restart(let machine): restart(machine)
        case .replace(let machine):
            guard !isHealing, replacements < 3 else { return }
            replacements += 1
            crash(machine)
            machines[machine].record = nil
            machines[machine].voters = nil
            machines[machine].identity = BootstrapSimulation.node(nextIdentity)
            nextIdentity += 1
            add(.restart(machine: machine), at: now + rng.span(50...3_000))
        case .partition(let groups):
            guard !isHealing else { return }
            self.groups = groups
            tell("network partitions: \(groups)")
        case .reachability:
            reportReachability()
            for machine in machines.indices where hasFullDisks && rng.chance(0.1) {
                guard let voters = machines[machine].unsavedVoters else { continue }
                machines[machine].voters = voters
                machines[machine].unsavedVoters = nil
            }
        case .heal:
            isHealing = true
            tell("all faults end")
            link.loss = 0
            groups = [Int](repeating: 0, count: machines.count)
            for machine in machines.indices { restart(machine) }
        }
    }

    private mutating func reportReachability() {
        for machine in machines.indices {
            let group = machines.indices.filter {
                groups[$0] == groups[machine] && machines[$0].board != nil
            }
            let alive = Set(group.map { machines[$0].identity })
            let servers = group.filter { $0 < machines.count - 1 }.map { machines[$0].identity }
            step(machine) { board, context in
                board.voterCandidatesChanged(candidates: servers.sorted(), alive: alive, &context)
            }
        }
    }

    private func name(of node: NodeID) -> String {
        machines.firstIndex { $0.identity == node }.map { "n\($0)" } ?? "a lost machine"
    }

    // MARK: - Jobs

    /// A job's supervisor polls the lease every 200 ms, and stops the job in time by its own clock.
    private mutating func work(_ machine: Int) {
        add(.worker(machine: machine, life: machines[machine].life), at: now + 200)
        guard machines[machine].board != nil else { return }
        if machines[machine].session == 0 {
            machines[machine].session = machines[machine].random.next()
        }
        let session = machines[machine].session
        if machines[machine].runsUnder != nil, now >= machines[machine].endsAt {
            machines[machine].runsUnder = nil
            tell("n\(machine) finishes its job")
            machines[machine].session = 0
            step(machine) { board, context in
                board.release("job", session: session, &context)
            }
            return
        }
        var status: LeaseStatus?
        step(machine) { board, context in
            status = board.campaign("job", session: session, &context)
        }
        guard let status else { return }
        switch status.phase {
        case .held:
            guard let deadline = status.deadline else { return }
            machines[machine].runsUntil = trueTime(deadline, on: machine)
            if machines[machine].runsUnder == nil, now < machines[machine].runsUntil {
                begin(machine, status.number)
            }
        case .unavailable where machines[machine].runsUnder == nil && status.number == 0: break
        case .unavailable, .waiting:
            machines[machine].runsUnder = nil
            if status.phase == .unavailable { machines[machine].session = 0 }
        }
    }

    private mutating func begin(_ machine: Int, _ number: UInt64) {
        for other in machines.indices where machines[other].runsUnder != nil {
            violation =
                "two jobs run at the same time, with fencing numbers "
                + "\(machines[other].runsUnder ?? 0) and \(number), at \(now) ms"
        }
        if number <= highest {
            violation = "fencing number \(number) after \(highest), at \(now) ms"
        }
        highest = max(highest, number)
        starts += 1
        if isHealing { startsAfterHealing += 1 }
        machines[machine].runsUnder = number
        tell("n\(machine) runs its job with fencing number \(number)")
        machines[machine].endsAt = now + rng.span(50...8_000)
    }

    private mutating func endWork(_ machine: Int) {
        if machines[machine].runsUnder != nil, now >= machines[machine].runsUntil {
            machines[machine].runsUnder = nil
            tell("n\(machine)'s lease expires")
            machines[machine].session = 0
        }
    }

    // MARK: - Machines

    private var instant: BootInstant { .zero + .milliseconds(Int64(now)) }

    private func bootTime(_ machine: Int) -> BootInstant { machines[machine].clock.local(instant) }

    private func trueTime(_ instant: BootInstant, on machine: Int) -> Int {
        Int(machines[machine].clock.global(instant).nanoseconds / 1_000_000)
    }

    private mutating func crash(_ machine: Int) {
        if machines[machine].board != nil { tell("n\(machine) goes down") }
        machines[machine].board = nil
        machines[machine].unsavedVoters = nil
        machines[machine].life += 1
        machines[machine].timerAt = nil
        machines[machine].runsUnder = nil
        machines[machine].session = 0
    }

    private mutating func restart(_ machine: Int) {
        guard machines[machine].board == nil else { return }
        if rng.chance(0.5) {
            machines[machine].clock = SimulatedClock(
                start: instant, origin: .zero + rng.pause(0...5_000),
                rate: rng.number(0.9...1.1))
        }
        machines[machine].life += 1
        tell("n\(machine) starts")
        var configuration = LeaseConfiguration(
            meshID: BootstrapSimulation.meshID, node: machines[machine].identity, mayVote: true,
            timing: Self.timing)
        configuration.rules = rules
        machines[machine].board = LeaseManager(
            configuration: configuration,
            record: machines[machine].record, voters: machines[machine].voters,
            at: bootTime(machine), signer: KeyedHashSigner(node: machines[machine].identity))
        step(machine) { board, context in
            board.founded(generation: 1, founder: BootstrapSimulation.node(0), &context)
        }
        add(.worker(machine: machine, life: machines[machine].life), at: now + 50)
    }

    private mutating func step(
        _ machine: Int,
        _ body: (inout LeaseManager, inout LeaseContext) ->
            Void
    ) {
        guard var board = machines[machine].board.take() else { return }
        var actions: [LeaseAction] = []
        withCoreContext(at: bootTime(machine), random: &machines[machine].random, into: &actions) {
            body(&board, &$0)
        }
        let deadline = board.deadline
        machines[machine].board = consume board
        for action in actions {
            switch action {
            case .persist(let record): machines[machine].record = record
            case .persistVoters(let voters):
                if hasFullDisks, !isHealing, rng.chance(0.7) {
                    machines[machine].unsavedVoters = voters
                } else {
                    machines[machine].voters = voters
                    machines[machine].unsavedVoters = nil
                }
            case .send(let peer, let bytes): transmit(bytes, from: machine, to: peer)
            case .votersChanged(let epoch, let voters):
                guard epoch > self.epoch else { continue }
                self.epoch = epoch
                self.voters = voters
                let names = voters.map { name(of: $0) }.joined(separator: " ")
                tell("change \(epoch): the voters are \(names)")
            case .dropped: break
            }
        }
        guard let deadline else { return }
        let time = max(trueTime(deadline, on: machine) + 1, now + 1)
        if let planned = machines[machine].timerAt, planned <= time { return }
        machines[machine].timerAt = time
        add(.timer(machine: machine, life: machines[machine].life), at: time)
    }

    private mutating func transmit(_ bytes: [UInt8], from sender: Int, to peer: NodeID) {
        guard let target = machines.firstIndex(where: { $0.identity == peer }),
            groups[target] == groups[sender]
        else { return }
        for delay in link.drawDelays(&rng) {
            add(.deliver(to: target, from: machines[sender].identity, bytes), at: now + delay)
        }
    }
}
