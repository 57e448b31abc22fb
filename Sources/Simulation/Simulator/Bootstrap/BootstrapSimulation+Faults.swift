@_spi(Simulation) import Bootstrap
import MeshBase
import SimulationSupport

/// Fault injection and recovery.
extension BootstrapSimulation {
    // MARK: - Scheduling

    func planFaults() {
        let end = Int(scenario.faultDuration.clampedNanoseconds / 1_000_000)
        let first = machines.count
        for machine in machines.indices {
            add(
                .start(machine: machine, reboots: true, clock: drawClock()),
                after: rng.pause(0...scenario.startSpread))
            add(
                .gossip(machine: machine, partner: rng.pick(0..<first)),
                after: rng.pause(0...1_000))
        }
        func plan(_ count: Int, from begin: Int = 0, _ event: (inout SplitMix64) -> BootstrapEvent)
        {
            for _ in 0..<count { add(event(&rng), after: rng.pause(begin...end)) }
        }
        let voters = scenario.policy.voterLimit + scenario.excess
        plan(scenario.crashes) {
            .crash(machine: $0.pick(0..<first), $0.chance(0.5) ? .power : .daemon)
        }
        plan(scenario.diskLosses, from: 3_000) { .crash(machine: $0.pick(0..<voters), .wiped) }
        plan(scenario.rollbacks, from: 3_000) {
            .crash(
                machine: $0.pick(0..<voters),
                .rolledBack($0.chance(0.5) ? 1 : $0.pick(1..<30)))
        }
        plan(scenario.tornRecords, from: 3_000) { .crash(machine: $0.pick(0..<voters), .torn) }
        plan(scenario.clones, from: 3_000) { .clone(machine: $0.pick(0..<voters)) }
        plan(scenario.wallJumps) {
            let century = 100 * 365 * 86_400
            return .wallJump(
                machine: $0.pick(0..<first), seconds: Int64($0.span(-century...century)))
        }
        plan(scenario.takeovers, from: 5_000) {
            .say(machine: $0.pick(0..<voters), .takeover)
        }
        plan(scenario.inits) { .say(machine: $0.pick(0..<voters), .initialise) }
        plan(scenario.resets, from: 5_000) { .say(machine: $0.pick(0..<voters), .reset) }
        for _ in 0..<scenario.sleeps {
            let machine = rng.pick(0..<first)
            let begin = rng.span(0...end)
            add(.sleep(machine: machine), after: .milliseconds(begin))
            add(.awake(machine: machine), after: .milliseconds(begin + rng.span(500...30_000)))
        }
        for _ in 0..<scenario.cuts {
            let begin = rng.span(0...end)
            add(.links(drawLinks()), after: .milliseconds(begin))
            if rng.chance(0.7) {
                let whole = [UInt64](repeating: .max, count: links.count)
                add(.links(whole), after: .milliseconds(begin + rng.span(1_000...20_000)))
            }
        }
        add(.heal, after: .milliseconds(end))
    }

    func drawClock() -> ClockParameters {
        let drift = Int(scenario.drift * 1_000_000)
        // A few wall clocks are set to 1970 or up to a century ahead.
        let error = rng.chance(0.2) ? Int64(rng.span(-1_700_000_000...3_000_000_000)) : 0
        return ClockParameters(
            origin: rng.span(1...10_000),
            rate: 1_000_000 + (drift == 0 ? 0 : rng.span(-drift...drift)), wallError: error)
    }

    /// Draws a partition: one isolated machine, two sides (possibly one-way), or random broken
    /// links.
    private func drawLinks() -> [UInt64] {
        let count = links.count
        var links = [UInt64](repeating: .max, count: count)
        let isOneWay = rng.chance(0.4)
        var side: UInt64 = 0
        switch rng.pick(0..<3) {
        case 0: side = 1 << UInt64(rng.pick(0..<count))
        case 1: side = rng.next()
        default:
            let share = rng.number(0.1...0.5)
            for from in 0..<count {
                for to in 0..<count where from != to && rng.chance(share) {
                    links[from] &= ~(1 << UInt64(to))
                }
            }
            return links
        }
        for from in 0..<count {
            let isInside = side & (1 << UInt64(from)) != 0
            if isInside { links[from] = side } else if !isOneWay { links[from] = ~side }
        }
        return links
    }

    // MARK: - Machines

    func start(
        _ machine: BootstrapMachine, reboots: Bool, clock: ClockParameters,
        _ midStepCrash: MidStepCrash?
    ) {
        guard !machine.isUp, !(machine.isClone && isHealing) else { return }
        if reboots || machine.life == 0 {
            machine.clock = SimulatedClock(
                start: now, origin: .zero + .milliseconds(Int64(clock.origin)),
                rate: Double(clock.rate) / 1_000_000, wallError: clock.wallError)
        }
        machine.life += 1
        machine.advisesReset = false
        var configuration = BootstrapConfiguration(
            meshID: BootstrapSimulation.meshID, policy: scenario.policy, node: machine.identity,
            isVoter: checker.voters.contains(machine.number), isDurable: true, mayFound: true,
            hasLocalData: machine.disk.data != .none, root: BootstrapSimulation.root,
            timing: scenario.timing)
        configuration.rules = scenario.rules
        configuration.mayBecomeVoter = machine.part == .voter
        machine.powerOn(
            BootstrapElection(
                configuration: configuration, restoring: machine.disk.record,
                at: self.clock(of: machine).boot, signer: KeyedHashSigner(node: machine.identity)))
        machine.cluster = BootstrapMachine.coordinator(
            number: machine.number, index: machine.index, servers: scenario.policy.servers)
        tell("\(machine.name) starts\(reboots ? " after a boot" : "")")
        timeout(machine, midStepCrash)
        guard machine.isUp else { return }
        for entry in machine.ledger.entries { notice(entry, at: machine) }
        meet([], at: machine)
        refreshReachability()
    }

    func crash(_ machine: BootstrapMachine, _ crash: BootstrapCrash) {
        leaveUnfinished(machine)
        machine.powerOff(keepsBootClock: crash == .daemon)
        tell("\(machine.name) goes down: \(crash.text)")
        switch crash {
        case .daemon, .power: break
        case .wiped:
            machine.disk = BootstrapDisk()
            machine.snapshots = []
            machine.ledger = SimulatedLedger()
            checker.isDamaged(machine)
            machine.number = nextNumber
            nextNumber += 1
            if !scenario.electsVoters {
                checker.voters.insert(machine.number)
            }
            tell("\(machine.name) loses its disk and gets a new identity")
        case .torn:
            machine.disk.record = machine.disk.record.map { Array($0.prefix($0.count / 2)) } ?? [0]
            machine.disk.decoded = nil
        case .rolledBack(let writes):
            guard let past = machine.snapshots.suffix(writes).first else { break }
            machine.disk = past
            machine.snapshots.removeLast(min(writes, machine.snapshots.count))
            checker.isDamaged(machine)
        }
        refreshReachability()
        guard !isHealing else { return }
        let reboots = crash != .daemon
        add(
            .start(machine: machine.index, reboots: reboots, clock: drawClock()),
            after: rng.pause(100...15_000))
    }

    /// Suspends the machine. Its boot clock keeps running.
    func sleep(_ machine: BootstrapMachine) {
        guard machine.isUp, !machine.isAsleep, !isHealing else { return }
        machine.isAsleep = true
        tell("\(machine.name) suspends")
        refreshReachability()
    }

    func wakeUp(_ machine: BootstrapMachine) {
        guard machine.isUp, machine.isAsleep else { return }
        machine.isAsleep = false
        tell("\(machine.name) resumes")
        timeout(machine)
        refreshReachability()
    }

    /// Starts a second machine from a copy of the disk.
    func clone(_ original: BootstrapMachine) {
        guard !isHealing, machines.count < links.count, !original.isClone else { return }
        let clone = BootstrapMachine(
            index: machines.count, part: original.part, number: original.number, isClone: true,
            seed: seed, servers: scenario.policy.servers)
        clone.disk = original.disk
        clone.ledger = original.ledger
        machines.append(clone)
        checker.isCloned(original)
        tell("\(clone.name) runs from a copy of \(original.name)'s disk")
        add(
            .start(machine: clone.index, reboots: true, clock: drawClock()),
            after: rng.pause(100...3_000))
        add(
            .gossip(machine: clone.index, partner: rng.pick(0..<machines.count)),
            after: .seconds(1))
    }

    /// Ends all faults permanently.
    func heal() {
        guard !isHealing else { return }
        isHealing = true
        healedAt = now
        tell("all faults end")
        links = [UInt64](repeating: .max, count: links.count)
        for machine in machines {
            if machine.isClone {
                machine.powerOff(keepsBootClock: false)
            } else if !machine.isUp {
                add(
                    .start(machine: machine.index, reboots: false, clock: drawClock()),
                    after: .zero)
            } else if machine.isAsleep {
                wakeUp(machine)
            }
        }
        refreshReachability()
        add(.assist, after: .seconds(6))
    }

    // MARK: - Operators

    func say(
        _ word: OperatorAction, on machine: BootstrapMachine, _ midStepCrash: MidStepCrash? = nil
    ) {
        guard machine.isUp, !machine.isAsleep, !(isHealing && midStepCrash != nil) else { return }
        tell("an operator runs \(word.rawValue) on \(machine.name)")
        switch word {
        case .takeover: step(machine, bootstrapping: .operatorTakeover, midStepCrash)
        case .initialise: step(machine, bootstrapping: .operatorInit, midStepCrash)
        case .reset:
            guard let generation = machine.bootstrapping?.generation else { return }
            let reset = BootstrapReset(
                generation: generation + 1, meshID: BootstrapSimulation.meshID,
                policyHash: scenario.policy.hash,
                sign: KeyedHashSigner(node: BootstrapSimulation.root).sign)
            step(machine, bootstrapping: .operatorOrder(.reset(reset)), midStepCrash)
        }
    }

    /// Simulates an operator who follows the advice of `cluster explain`.
    func assist() {
        guard !isSettled, decidedAt == nil else { return }
        add(.assist, after: .seconds(4))
        let able = machines.filter { $0.isUp && canVote($0) }
            .sorted { ($1.summary.generation, $0.index) < ($0.summary.generation, $1.index) }
        if let confused = machines.first(where: \.advisesReset) {
            confused.advisesReset = false
            say(.reset, on: able.first ?? confused)
            return
        }
        guard let leader = able.first, leader.summary.phase != .ready else { return }
        guard let owner = leader.summary.owner else {
            // Nodes bootstrap automatically if the policy allows it. Otherwise the operator picks
            // the founder.
            let waits = now - healedAt > .seconds(12)
            if !scenario.policy.foundsFromTokenAlone || waits {
                let chosen = able.first { $0.summary.phase != .fenced && isEligible($0) }
                say(.initialise, on: chosen ?? leader)
            }
            return
        }
        let isThere = able.contains { $0.identity == owner && $0.summary.phase != .refused }
        if !isThere {
            let voter = able.first { $0.bootstrapping?.isCandidate == false } ?? leader
            say(voter.bootstrapping?.view.takeoverProblem == nil ? .takeover : .reset, on: voter)
        }
    }

    private func isEligible(_ machine: BootstrapMachine) -> Bool {
        if case .designated(let only) = scenario.policy.mode { return machine.identity == only }
        return true
    }

    private func canVote(_ machine: BootstrapMachine) -> Bool {
        guard machine.part == .voter, let bootstrapping = machine.bootstrapping else {
            return false
        }
        return bootstrapping.view.votingProblem == nil || bootstrapping.isCandidate
    }

    // MARK: - Completion

    /// Whether a quorum of voters is left, including any that the policy requires.
    var canDecide: Bool {
        let able = machines.filter { $0.isUp && canVote($0) }
        if case .designated(let only) = scenario.policy.mode,
            !able.contains(where: { $0.identity == only })
        {
            return machines.contains { $0.summary.phase == .ready }
        }
        return able.count >= scenario.policy.quorum
    }

    func noteDecision() {
        guard isHealing, decidedAt == nil else { return }
        if machines.allSatisfy({ $0.isClone || $0.isUp && $0.summary.phase == .ready }) {
            decidedAt = now
            tell("every machine knows that the cluster is ready")
        }
    }

    /// Whether the simulation can stop.
    var isSettled: Bool {
        guard isHealing else { return false }
        let since = now - healedAt
        if since > BootstrapScenario.decisionLimit + .seconds(1), decidedAt == nil { return true }
        guard let decidedAt else {
            return since > .seconds(20) && !canDecide
        }
        return scenario.electsVoters || isComplete || needsOperator
            || now - decidedAt > BootstrapScenario.completionLimit
    }

    /// Whether an operator must intervene: the datastore depends on a lost or rolled-back disk, or
    /// too few voters are left after a reset.
    var needsOperator: Bool {
        checker.hasDamagedDisks && !datastores.known.isDisjoint(with: checker.damagedIdentities)
            || machines.contains { $0.isUp && $0.summary.phase != .ready } && !canDecide
            || machines.contains { machine in
                if case .foreign = machine.disk.data { true } else { false }
            }
    }

    /// Whether the datastore has all its servers, and all other machines are agents.
    package var isComplete: Bool {
        let present = machines.filter { !$0.isClone }
        let wanted = min(scenario.policy.servers, present.count)
        var servers = 0
        for machine in present {
            guard machine.host.isRunning, machine.isUp else { return false }
            switch machine.disk.data {
            case .server: servers += 1
            case .agent: break
            case .none, .bootstrapping, .foreign, .retired: return false
            }
        }
        return servers == wanted
    }

    /// Checks liveness after the run.
    func checkEnd() {
        guard checker.violation == nil, checker.separateBootstraps == nil, isHealing else { return }
        checker.finish(self)
    }
}
