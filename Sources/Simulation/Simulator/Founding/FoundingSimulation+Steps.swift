import ClusterPlan
import Consensus
import MeshBase
import MeshNode

/// An action from either of a machine's two state machines, like a node's actions.
enum FoundingEffect {
    case persist([UInt8])
    case send(NodeID, FoundingWire, [UInt8])
    case host(HostCommand)
    case publish(String, [UInt8])
    case decided(DecisionCertificate)
    case reset(FoundingReset)
    case search(NodeID)
    case becomeVoter
    case alarm(String, advisesReset: Bool)
}

/// One step of a machine: an input produces a list of effects from both state machines, which run
/// in order until the machine crashes.
extension FoundingSimulation {
    /// Returns the current time on the machine's clocks.
    func clock(of machine: FoundingMachine) -> Now {
        var clock = machine.clock.now(now)
        if scenario.poisonsClock {
            clock.boot = clock.boot + .seconds(machine.clock.wallError)
        }
        return clock
    }

    func step(
        _ machine: FoundingMachine, founding input: FoundingInput,
        _ midStepCrash: MidStepCrash? = nil
    ) {
        guard machine.isUp else { return }
        var effects: [FoundingEffect] = []
        apply(input, to: machine, into: &effects)
        carryOut(effects, of: machine, midStepCrash)
    }

    func step(
        _ machine: FoundingMachine, cluster input: ClusterInput, _ midStepCrash: MidStepCrash? = nil
    ) {
        guard machine.isUp else { return }
        var effects: [FoundingEffect] = []
        apply(input, to: machine, into: &effects)
        carryOut(effects, of: machine, midStepCrash)
    }

    func timeout(_ machine: FoundingMachine, _ midStepCrash: MidStepCrash? = nil) {
        guard machine.isUp else { return }
        var effects: [FoundingEffect] = []
        let boot = clock(of: machine).boot
        if let due = machine.foundingDeadline, due <= boot {
            apply(FoundingInput.timeout, to: machine, into: &effects)
        }
        if let due = machine.clusterDeadline, due <= boot {
            apply(ClusterInput.timeout, to: machine, into: &effects)
        }
        carryOut(effects, of: machine, midStepCrash)
    }

    private func apply(
        _ input: FoundingInput, to machine: FoundingMachine, into effects: inout [FoundingEffect]
    ) {
        var actions: [FoundingAction] = []
        let boot = clock(of: machine).boot
        let changed = machine.withFounding { founding in
            try? founding.take(input, at: boot, random: &machine.random, into: &actions)
            return FoundingSummary(founding)
        }
        guard var summary = changed else { return }
        for action in actions {
            switch action {
            case .persist(let record): effects.append(.persist(record))
            case .send(let peer, let bytes): effects.append(.send(peer, .founding, bytes))
            case .decided(let certificate):
                effects.append(.decided(certificate))
                let statement = certificate.statement
                effects.append(
                    .publish(
                        "decision/\(statement.register)/\(statement.generation)",
                        certificate.encoded))
            case .reset(let reset):
                effects.append(.reset(reset))
                effects.append(.publish("reset/\(reset.generation)", reset.encoded))
            case .voterUnknown(let voter): effects.append(.search(voter))
            case .becomeVoter: effects.append(.becomeVoter)
            case .alarm(let cause, let text):
                effects.append(.alarm(text, advisesReset: cause == .conflictingValues))
            // The planner issues the host commands, based on the summary below.
            case .startDatastore, .stopDatastore, .fenceDatastore, .choice, .appointed, .superseded,
                .objection, .dropped:
                break
            }
        }
        if !scenario.rules.obeysDeadline, summary.startDeadline != nil {
            summary.startDeadline = .distantFuture
        }
        guard summary != machine.summary else { return }
        machine.summary = summary
        apply(.founding(summary), to: machine, into: &effects)
    }

    private func apply(
        _ input: ClusterInput, to machine: FoundingMachine, into effects: inout [FoundingEffect]
    ) {
        var actions: [ClusterAction] = []
        let clock = clock(of: machine)
        _ = try? machine.cluster.take(input, at: clock, random: &machine.random, into: &actions)
        for action in actions {
            switch action {
            case .host(let command): effects.append(.host(command))
            case .send(let peer, let bytes): effects.append(.send(peer, .cluster, bytes))
            case .publish(let key, let value): effects.append(.publish(key, value))
            case .foundingReady(let caHash, let facts):
                apply(
                    .datastoreReady(caHash: caHash, facts: facts.encoded), to: machine,
                    into: &effects)
            case .foundingFailed(let reason):
                apply(.datastoreFailed(reason: reason), to: machine, into: &effects)
            case .alarm(let text): effects.append(.alarm(text, advisesReset: false))
            case .dropped: break
            }
        }
    }

    /// Executes the effects in order, stopping early if the machine crashes.
    private func carryOut(
        _ effects: [FoundingEffect], of machine: FoundingMachine, _ midStepCrash: MidStepCrash?
    ) {
        for (index, effect) in effects.enumerated() {
            if let midStepCrash, midStepCrash.actions == index {
                if midStepCrash.keepsWrite, case .persist(let record) = effect {
                    write(record, of: machine)
                }
                crash(machine, .power)
                return
            }
            switch effect {
            case .persist(let record): write(record, of: machine)
            case .send(let peer, let wire, let bytes):
                checker.sends(bytes, wire, from: machine)
                transmit(bytes, wire, from: machine, to: peer)
            case .host(let command): order(command, on: machine)
            case .publish(let key, let value): publish(key, value, by: machine)
            case .decided(let certificate):
                tell("\(machine.name) learns \(describe(certificate))")
                checker.decided(certificate, in: self)
            case .reset(let reset): checker.isReset(to: reset.generation)
            case .search(let voter):
                let number = FoundingSimulation.number(of: voter)
                if checker.voters.contains(number) {
                    add(.introduce(machine: machine.index, voter: number), after: .milliseconds(50))
                }
            case .becomeVoter:
                tell("\(machine.name) becomes a voter")
                checker.voters.insert(machine.number)
                publish(FoundingSimulation.certificateKey, [], by: machine)
            case .alarm(let text, let advisesReset):
                machine.advisesReset = advisesReset
                tell("\(machine.name) ALARM: \(text)")
            }
            if checker.violation != nil { return }
        }
        noteStep(of: machine)
    }

    private func write(_ record: [UInt8], of machine: FoundingMachine) {
        machine.keepSnapshot()
        machine.disk.record = record
        machine.disk.decoded = try? FoundingRecord(decoding: record)
        checker.persisted(machine, in: self)
    }

    /// Schedules the next wakeup.
    func noteStep(of machine: FoundingMachine) {
        guard machine.isUp, !machine.isAsleep,
            let deadline = earlier(
                machine.foundingDeadline, machine.clusterDeadline),
            deadline != .distantFuture
        else { return }
        var time = max(machine.clock.global(deadline), now + .milliseconds(1))
        // A poisoned clock can stall or jump, so poll frequently.
        if scenario.poisonsClock { time = now + .milliseconds(250) }
        if machine.wakeAt.map({ time < $0 || $0 < now }) ?? true {
            machine.wakeAt = time
            add(.wake(machine: machine.index, life: machine.life), at: time)
        }
    }

    // MARK: - Inputs

    func receive(
        _ bytes: [UInt8], _ wire: FoundingWire, from number: Int, at machine: FoundingMachine,
        _ midStepCrash: MidStepCrash?
    ) {
        let sender = FoundingSimulation.node(number)
        switch wire {
        // Protocol release 1 ignores message type 13, a promise that lists voters.
        case .founding where runsRelease1(machine) && bytes.dropFirst().first == 13: break
        case .founding: step(machine, founding: .message(bytes, from: sender), midStepCrash)
        case .cluster: step(machine, cluster: .message(bytes, from: sender), midStepCrash)
        }
    }

    func tell(
        _ report: HostReport, to machine: FoundingMachine, _ midStepCrash: MidStepCrash? = nil
    ) {
        step(machine, cluster: .report(report), midStepCrash)
        if report == .dataSetAside { step(machine, founding: .datastoreFenced) }
    }

    /// Reports to a machine that these voters' certificates were verified.
    func introduce(_ numbers: [Int], to machine: FoundingMachine) {
        for number in numbers where checker.voters.contains(number) && number != machine.number {
            step(machine, founding: .voterSeen(FoundingSimulation.node(number)))
        }
    }

    func meet(_ reachable: [Int], at machine: FoundingMachine) {
        machine.reachable = reachable
        introduce(reachable, to: machine)
        if scenario.electsVoters, !runsRelease1(machine) {
            let peers = machines.filter {
                reachable.contains($0.number) && !runsRelease1($0)
            }
            for peer in peers { machine.withFounding { $0.noteVoterListSupport(peer.identity) } }
        }
        step(machine, founding: .reachable(reachable.map(FoundingSimulation.node)))
        let peers = machines.filter { !$0.isClone }.map { other in
            other.peer(
                isAlive: other === machine || reachable.contains(other.number),
                mayServe: !scenario.guardsServers || scenario.policy.mode != .voters
                    || other.part == .voter)
        }
        step(machine, cluster: .peers(peers))
    }

    // MARK: - Ledger

    private func publish(_ key: String, _ value: [UInt8], by machine: FoundingMachine) {
        publications += 1
        let entry = SimulatedLedger.Entry(
            owner: machine.number, key: key, version: publications, value: value)
        if machine.ledger.take(entry) { notice(entry, at: machine) }
    }

    /// Synchronizes the ledgers of two machines.
    func gossip(_ index: Int, _ partner: Int) {
        let next = isHealing ? 300...600 : 400...1_000
        add(
            .gossip(machine: index, partner: rng.pick(0..<machines.count)),
            after: rng.pause(next))
        guard machines.indices.contains(index), machines.indices.contains(partner) else { return }
        let (one, other) = (machines[index], machines[partner])
        guard one.isUp, other.isUp, !one.isAsleep, !other.isAsleep, one !== other,
            canSend(one, to: other), canSend(other, to: one)
        else { return }
        copyLedger(of: one, to: other)
        copyLedger(of: other, to: one)
    }

    private func copyLedger(of source: FoundingMachine, to target: FoundingMachine) {
        for entry in source.ledger.entries where target.ledger.take(entry) {
            notice(entry, at: target)
        }
    }

    /// The key under which a new voter publishes its certificate.
    private static let certificateKey = "certificate"

    func notice(_ entry: SimulatedLedger.Entry, at machine: FoundingMachine) {
        if entry.key == FoundingSimulation.certificateKey {
            return introduce([entry.owner], to: machine)
        }
        let isReset = entry.key.hasPrefix("reset/")
        if isReset || entry.key.hasPrefix("decision/") {
            guard entry.owner != machine.number else { return }
            let order = isReset ? try? FoundingOrder(decoding: entry.value) : nil
            return step(machine, founding: order.map { .order($0) } ?? .certificate(entry.value))
        }
        let owner = FoundingSimulation.node(entry.owner)
        step(machine, cluster: .fact(owner: owner, key: entry.key, value: entry.value))
    }
}
