import Bootstrap
import Cryptography
import MeshBase
import MeshNode
import SimulationSupport

/// A deterministic simulation of the bootstrap and coordinator state machines, with a virtual network,
/// clocks, disks and datastores.
///
/// The state machines are those of a real node. Only the signatures are simplified
/// (``KeyedHashSigner``), so one machine can run a million seeds in hours.
///
/// 1. The scenario's faults are injected, and no invariant may be violated.
/// 2. All faults end at once. Within ``BootstrapScenario/decisionLimit``, every machine must know
///    that the cluster is ready. After that, all members must join the datastore.
///
/// The run ends when it has settled, or at the first violation.
package final class BootstrapSimulation {
    package let scenario: BootstrapScenario
    package let seed: UInt64
    package private(set) var now = BootInstant(nanoseconds: 1_000_000_000)
    package private(set) var eventCount = 0
    /// The human-readable trace, if enabled.
    package private(set) var trace: [String] = []
    /// Every event in the format of ``BootstrapLog``, if enabled.
    package private(set) var log: [String] = []
    let keeps: Recording
    var rng: SplitMix64
    var machines: [BootstrapMachine] = []
    /// Bit b of element a is set if a can send to b.
    var links: [UInt64]
    let checker: BootstrapChecker
    var datastores = SimulatedDatastores()
    var isHealing = false
    var healedAt = BootInstant.distantFuture
    var decidedAt: BootInstant?
    var nextNumber: Int
    /// The number of ledger entries published so far.
    var publications = 0
    private var queue = EventQueue<BootstrapEvent>()
    private let replays: Bool

    /// The diagnostics that a run records.
    package enum Recording: Sendable { case nothing, trace, log, everything }

    package convenience init(seed: UInt64, keeping: Recording = .nothing) {
        self.init(scenario: .varied(seed), seed: seed, keeping: keeping)
    }

    package convenience init(
        scenario: BootstrapScenario, seed: UInt64, keeping: Recording = .nothing
    ) {
        self.init(scenario: scenario, seed: seed, keeping: keeping, replays: false)
        planFaults()
    }

    /// - Parameter replays: Whether events come only from a log.
    init(scenario: BootstrapScenario, seed: UInt64, keeping: Recording, replays: Bool) {
        self.scenario = scenario
        self.seed = seed
        self.replays = replays
        keeps = keeping
        rng = SplitMix64(seed)
        let voters = scenario.policy.voterLimit + scenario.excess
        let count = voters + scenario.growth
        links = [UInt64](repeating: .max, count: count + scenario.clones)
        nextNumber = count
        checker = BootstrapChecker(scenario: scenario)
        for index in 0..<count {
            let part: BootstrapMachine.Part = index < voters ? .voter : .growth
            if part == .voter, !scenario.electsVoters {
                checker.voters.insert(index)
            }
            machines.append(
                BootstrapMachine(
                    index: index, part: part, number: index, isClone: false, seed: seed,
                    servers: scenario.policy.servers))
        }
    }

    static func node(_ number: Int) -> NodeID { .numbered(number) }

    static func number(of node: NodeID) -> Int { Int(node.bytes.prefix64 >> 32) - 1 }

    static let meshID = [UInt8](repeating: 7, count: 16)
    /// The admin identity, which signs resets. No machine has its number.
    static let root = node(9_999)

    // MARK: - Running

    /// Runs until the simulation settles, an invariant is violated, or `steps` events have run.
    package func run(steps: Int = .max) {
        while checker.violation == nil, checker.separateBootstraps == nil, eventCount < steps,
            let item = queue.popFirst()
        {
            let midStepCrash = drawMidStepCrash()
            play(LoggedEvent(time: item.time, event: item.event, midStepCrash: midStepCrash))
            if case .gossip = item.event, isSettled { break }
        }
        checkEnd()
    }

    /// Executes one event.
    func play(_ item: LoggedEvent) {
        now = max(now, item.time)
        eventCount += 1
        if keeps == .log || keeps == .everything { log.append(item.text) }
        handle(item.event, at: item.time, midStepCrash: item.midStepCrash)
        noteDecision()
    }

    /// A hash of all state. It is equal for identical runs.
    package var fingerprint: UInt64 {
        var fingerprint = Fingerprint()
        for machine in machines {
            fingerprint.mix(machine.number)
            fingerprint.mix(machine.isUp)
            machine.bootstrapping?.fingerprint(into: &fingerprint)
            machine.cluster.fingerprint(into: &fingerprint)
            fingerprint.mix(machine.disk.record ?? [])
        }
        return fingerprint.value
    }

    package var violation: String? { checker.violation }

    private func drawMidStepCrash() -> MidStepCrash? {
        guard !isHealing, rng.chance(scenario.crashMidway) else { return nil }
        return MidStepCrash(actions: rng.pick(0..<5), keepsWrite: rng.chance(0.5))
    }

    private func handle(_ event: BootstrapEvent, at time: BootInstant, midStepCrash: MidStepCrash?)
    {
        switch event {
        case .start(let index, let reboots, let clock):
            withMachine(index) { start($0, reboots: reboots, clock: clock, midStepCrash) }
        case .deliver(let index, let number, let from, let wire, let bytes):
            withMachine(index) { machine in
                guard machine.number == number, !machine.isAsleep else { return }
                receive(bytes, wire, from: from, at: machine, midStepCrash)
            }
        case .wake(let index, let life):
            withMachine(index) { machine in
                guard machine.life == life, replays || machine.wakeAt == time else { return }
                machine.wakeAt = nil
                if !machine.isAsleep { timeout(machine, midStepCrash) }
            }
        case .hostDone(let index, let life, let ticket, let fails):
            withMachine(index) { finishStep(on: $0, life: life, ticket: ticket, fails: fails) }
        case .hostReport(let index, let life, let number):
            withMachine(index) { machine in
                guard machine.life == life, let report = machine.reports[number] else { return }
                machine.reports[number] = nil
                tell(report, to: machine, midStepCrash)
            }
        case .crash(let index, let crash): withMachine(index) { self.crash($0, crash) }
        case .links(let links):
            guard links.count == self.links.count, !isHealing else { return }
            setLinks(links)
        case .wallJump(let index, let seconds):
            withMachine(index) { $0.clock.wallError += seconds }
        case .sleep(let index): withMachine(index) { sleep($0) }
        case .awake(let index): withMachine(index) { wakeUp($0) }
        case .clone(let index): withMachine(index) { clone($0) }
        case .introduce(let index, let voter):
            withMachine(index) { introduce([voter], to: $0) }
        case .gossip(let index, let partner): gossip(index, partner)
        case .say(let index, let word): withMachine(index) { say(word, on: $0, midStepCrash) }
        case .heal: heal()
        case .assist: assist()
        }
    }

    private func withMachine(_ index: Int, _ body: (BootstrapMachine) -> Void) {
        guard machines.indices.contains(index) else { return }
        body(machines[index])
    }

    func add(_ event: BootstrapEvent, after delay: Duration) { add(event, at: now + delay) }

    func add(_ event: BootstrapEvent, at time: BootInstant) {
        if !replays { queue.add(event, at: time) }
    }

    func tell(_ text: @autoclosure () -> String) {
        guard keeps == .trace || keeps == .everything else { return }
        trace.append("\(now) \(text())")
    }

    // MARK: - Network

    func canSend(_ from: BootstrapMachine, to: BootstrapMachine) -> Bool {
        links[from.index] & (1 << UInt64(to.index)) != 0
    }

    private func setLinks(_ links: [UInt64]) {
        self.links = links
        tell("the network changes: \(linkText)")
        refreshReachability()
    }

    private var linkText: String {
        let cut = machines.flatMap { from in
            machines.filter { $0 !== from && !canSend(from, to: $0) }.map {
                "\(from.name)→\($0.name)"
            }
        }
        return cut.isEmpty ? "fully connected" : "blocked " + cut.joined(separator: " ")
    }

    /// Reports its reachable peers to every machine. A one-way path counts as reachable, because a
    /// session survives the loss of one direction for a while.
    func refreshReachability() {
        for machine in machines where machine.isUp && !machine.isAsleep {
            let reachable = machines.filter { other in
                other.number != machine.number && other.isUp && !other.isAsleep
                    && (canSend(machine, to: other) || canSend(other, to: machine))
            }.map(\.number)
            if reachable != machine.reachable { meet(reachable, at: machine) }
        }
    }

    func transmit(
        _ bytes: [UInt8], _ wire: BootstrapWire, from sender: BootstrapMachine, to peer: NodeID
    ) {
        let number = BootstrapSimulation.number(of: peer)
        let targets = machines.filter { $0.number == number && $0.isUp }
        guard !targets.isEmpty else { return }
        // If two clones share a key, the message goes to either one.
        let target = targets.count == 1 ? targets[0] : targets[rng.pick(0..<targets.count)]
        guard canSend(sender, to: target) else { return }
        let (loss, duplication, slowness) =
            isHealing ? (0, 0, 0) : (scenario.loss, scenario.duplication, scenario.slowness)
        let link = LinkFaults(
            loss: loss, duplication: duplication, slowness: slowness, delay: 1...120,
            slowDelay: 500...6_000)
        let isClear = isHealing || scenario.pathStalls.isEmpty
        let stallDelay = isClear ? .zero : wait(from: sender, to: target)
        for delay in link.drawDelays(&rng) {
            add(
                .deliver(
                    machine: target.index, number: number, from: sender.number, wire, bytes),
                after: stallDelay + .milliseconds(delay))
        }
    }

    /// Returns how much longer the path between two machines is stalled.
    private func wait(from sender: BootstrapMachine, to target: BootstrapMachine) -> Duration {
        let time = Int((now - .zero) / .milliseconds(1))
        let ends = scenario.pathStalls.filter {
            $0.from == sender.index && $0.to == target.index && $0.span.contains(time)
        }
        return .milliseconds(Int64((ends.map(\.span.upperBound).max() ?? time) - time))
    }
}
