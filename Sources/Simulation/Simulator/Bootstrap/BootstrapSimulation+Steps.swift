import Bootstrap
import ClusterControl
import ClusterModel
import MeshBase
import MeshNode

/// An action from either of a machine's two state machines, like a node's actions.
enum BootstrapEffect {
    case persist([UInt8])
    case send(NodeID, BootstrapWire, [UInt8])
    case host(HostCommand)
    case publish(String, [UInt8])
    case decided(DecisionCertificate)
    case reset(BootstrapReset)
    case search(NodeID)
    case becomeVoter
    case alarm(String, advisesReset: Bool)
}

/// One step of a machine: an input produces a list of effects from both state machines, which run
/// in order until the machine crashes.
extension BootstrapSimulation {
    /// Returns the current time on the machine's clocks.
    func clock(of machine: BootstrapMachine) -> Now {
        var clock = machine.clock.now(now)
        if scenario.poisonsClock {
            clock.boot = clock.boot + .seconds(machine.clock.wallError)
        }
        return clock
    }

    func step(
        _ machine: BootstrapMachine, bootstrapping input: BootstrapInput,
        _ midStepCrash: MidStepCrash? = nil
    ) {
        guard machine.isUp else { return }
        var effects: [BootstrapEffect] = []
        apply(input, to: machine, into: &effects)
        carryOut(effects, of: machine, midStepCrash)
    }

    func step(
        _ machine: BootstrapMachine, cluster input: ClusterInput,
        _ midStepCrash: MidStepCrash? = nil
    ) {
        guard machine.isUp else { return }
        var effects: [BootstrapEffect] = []
        apply(input, to: machine, into: &effects)
        carryOut(effects, of: machine, midStepCrash)
    }

    func timeout(_ machine: BootstrapMachine, _ midStepCrash: MidStepCrash? = nil) {
        guard machine.isUp else { return }
        var effects: [BootstrapEffect] = []
        let boot = clock(of: machine).boot
        if let due = machine.bootstrapDeadline, due <= boot {
            apply(BootstrapInput.timeout, to: machine, into: &effects)
        }
        if let due = machine.clusterDeadline, due <= boot {
            apply(ClusterInput.timeout, to: machine, into: &effects)
        }
        carryOut(effects, of: machine, midStepCrash)
    }

    private func apply(
        _ input: BootstrapInput, to machine: BootstrapMachine, into effects: inout [BootstrapEffect]
    ) {
        var actions: [BootstrapAction] = []
        let boot = clock(of: machine).boot
        let changed = machine.withBootstrap { bootstrapping in
            try? withCoreContext(at: boot, random: &machine.random, into: &actions) {
                try bootstrapping.take(input, &$0)
            }
            return BootstrapSummary(bootstrapping)
        }
        guard var summary = changed else { return }
        for action in actions {
            switch action {
            case .persist(let record): effects.append(.persist(record))
            case .send(let peer, let bytes): effects.append(.send(peer, .bootstrapping, bytes))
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
            // The coordinator issues the host commands, based on the summary below.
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
        apply(.bootstrapping(summary), to: machine, into: &effects)
    }

    private func apply(
        _ input: ClusterInput, to machine: BootstrapMachine, into effects: inout [BootstrapEffect]
    ) {
        var actions: [ClusterAction] = []
        let clock = clock(of: machine)
        _ = try? withCoreContext(at: clock, random: &machine.random, into: &actions) {
            try machine.cluster.take(input, &$0)
        }
        for action in actions {
            switch action {
            case .host(let command): effects.append(.host(command))
            case .send(let peer, let bytes): effects.append(.send(peer, .cluster, bytes))
            case .publish(let key, let value): effects.append(.publish(key, value))
            case .bootstrapReady(let caHash, let facts):
                apply(
                    .datastoreReady(caHash: caHash, facts: facts.encoded), to: machine,
                    into: &effects)
            case .bootstrapFailed(let reason):
                apply(.datastoreFailed(reason: reason), to: machine, into: &effects)
            case .alarm(let text): effects.append(.alarm(text, advisesReset: false))
            case .dropped: break
            }
        }
    }

    /// Executes the effects in order, stopping early if the machine crashes.
    private func carryOut(
        _ effects: [BootstrapEffect], of machine: BootstrapMachine, _ midStepCrash: MidStepCrash?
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
                let number = BootstrapSimulation.number(of: voter)
                if checker.voters.contains(number) {
                    add(.introduce(machine: machine.index, voter: number), after: .milliseconds(50))
                }
            case .becomeVoter:
                tell("\(machine.name) becomes a voter")
                checker.voters.insert(machine.number)
                publish(BootstrapSimulation.certificateKey, [], by: machine)
            case .alarm(let text, let advisesReset):
                machine.advisesReset = advisesReset
                tell("\(machine.name) ALARM: \(text)")
            }
            if checker.violation != nil { return }
        }
        noteStep(of: machine)
    }

    private func write(_ record: [UInt8], of machine: BootstrapMachine) {
        machine.keepSnapshot()
        machine.disk.record = record
        machine.disk.decoded = try? BootstrapRecord(decoding: record)
        checker.persisted(machine, in: self)
    }

    /// Schedules the next wakeup.
    func noteStep(of machine: BootstrapMachine) {
        guard machine.isUp, !machine.isAsleep,
            let deadline = earlier(
                machine.bootstrapDeadline, machine.clusterDeadline),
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
        _ bytes: [UInt8], _ wire: BootstrapWire, from number: Int, at machine: BootstrapMachine,
        _ midStepCrash: MidStepCrash?
    ) {
        let sender = BootstrapSimulation.node(number)
        switch wire {
        case .bootstrapping:
            step(machine, bootstrapping: .message(bytes, from: sender), midStepCrash)
        case .cluster: step(machine, cluster: .message(bytes, from: sender), midStepCrash)
        }
    }

    func tell(
        _ report: HostReport, to machine: BootstrapMachine, _ midStepCrash: MidStepCrash? = nil
    ) {
        step(machine, cluster: .report(report), midStepCrash)
        if report == .dataSetAside { step(machine, bootstrapping: .datastoreFenced) }
    }

    /// Reports to a machine that these voters' certificates were verified.
    func introduce(_ numbers: [Int], to machine: BootstrapMachine) {
        for number in numbers where checker.voters.contains(number) && number != machine.number {
            step(machine, bootstrapping: .voterSeen(BootstrapSimulation.node(number)))
        }
    }

    func meet(_ reachable: [Int], at machine: BootstrapMachine) {
        machine.reachable = reachable
        introduce(reachable, to: machine)
        step(machine, bootstrapping: .reachable(reachable.map(BootstrapSimulation.node)))
        let peers = machines.filter { !$0.isClone }.map { other in
            other.peer(
                isAlive: other === machine || reachable.contains(other.number),
                mayServe: !scenario.guardsServers || scenario.policy.mode != .voters
                    || other.part == .voter)
        }
        step(machine, cluster: .peers(peers))
    }

    // MARK: - Ledger

    private func publish(_ key: String, _ value: [UInt8], by machine: BootstrapMachine) {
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

    private func copyLedger(of source: BootstrapMachine, to target: BootstrapMachine) {
        for entry in source.ledger.entries where target.ledger.take(entry) {
            notice(entry, at: target)
        }
    }

    /// The key under which a new voter publishes its certificate.
    private static let certificateKey = "certificate"

    func notice(_ entry: SimulatedLedger.Entry, at machine: BootstrapMachine) {
        if entry.key == BootstrapSimulation.certificateKey {
            return introduce([entry.owner], to: machine)
        }
        let isReset = entry.key.hasPrefix("reset/")
        if isReset || entry.key.hasPrefix("decision/") {
            guard entry.owner != machine.number else { return }
            let order = isReset ? try? BootstrapOrder(decoding: entry.value) : nil
            return step(
                machine, bootstrapping: order.map { .order($0) } ?? .certificate(entry.value))
        }
        let owner = BootstrapSimulation.node(entry.owner)
        step(machine, cluster: .fact(owner: owner, key: entry.key, value: entry.value))
    }
}
