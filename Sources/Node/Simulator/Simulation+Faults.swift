import ClusterPlan
import Cryptography
import MeshBase
import MeshNode
import NetAddress

/// Scripted and random fault injection.
extension Simulation {
    /// Ends all faults and starts every machine. From here on, the simulation must converge.
    package func heal() {
        faultsAreOver = true
        partition = []
        separated = []
        tell("all faults end")
        for machine in machines {
            machine.actionsUntilCrash = nil
            if !machine.isUp { add(.start(machine: machine.index), after: .zero) }
        }
    }

    /// Partitions the machines in `side` from all others until ``heal()`` or ``rejoin()``.
    package func split(_ side: Set<Int>) {
        partition = side
        tell("network partition isolates \(side.sorted())")
    }

    /// Blocks traffic among these machines until ``heal()`` or ``rejoin()``. They still reach all
    /// others.
    package func separate(_ machines: Set<Int>) {
        separated = machines
        tell("all traffic is blocked between \(machines.sorted())")
    }

    /// Restarts a machine's routers, optionally giving the outermost one a new address.
    package func rebootRouter(of index: Int, renumbering: Bool) {
        guard let outermost = machines[index].routers.indices.last else { return }
        addressesGiven += 1
        for router in machines[index].routers.indices {
            let address = machines[index].routers[router].address
            machines[index].gateway.routers[router].reboot(
                address: renumbering && router == outermost
                    ? .v4(0x2D13_0002 + addressesGiven << 8) : address)
        }
        tell("the router of \(machines[index].name) restarts")
    }

    /// Sets the networks that a machine reaches outside the mesh.
    package func setOutsideNetworks(_ networks: [OutsideNetwork], of index: Int) {
        machines[index].outsideNetworks = networks
        step(machines[index], .outsideNetworks(networks))
        tell("\(machines[index].name) reaches \(networks) without the mesh")
    }

    /// Changes a machine's settings. They apply at once if it is running, and at every later start.
    package func changeSettings(of index: Int, _ change: (inout NodeSettings) -> Void) {
        change(&machines[index].settings)
        tell("\(machines[index].name) gets new settings")
        step(machines[index], .settings(machines[index].settings))
    }

    /// Sets the pod networks and routes that Kubernetes has configured on a machine.
    package func setPods(_ pods: LocalPods, of index: Int) {
        step(machines[index], .pods(pods))
        tell("\(machines[index].name) has pods in \(pods.networks)")
    }

    /// Ends a partition.
    package func rejoin() {
        partition = []
        separated = []
        tell("network partition ends")
    }

    /// Crashes a machine. It restarts after `downTime`, or on ``heal()``.
    package func crash(_ index: Int, downTime: Duration? = nil) {
        stop(machines[index])
        if let downTime { add(.start(machine: index), after: downTime) }
    }

    /// Shuts a machine down gracefully.
    package func shutDown(_ index: Int, downTime: Duration? = nil) {
        step(machines[index], .command(.leave))
        crash(index, downTime: downTime)
    }

    /// Crashes a machine after `count` more actions, counted across steps.
    package func crash(_ index: Int, afterActions count: Int) {
        machines[index].actionsUntilCrash = count
    }

    /// Wipes the disk of a machine, which must be down.
    package func loseDisk(of index: Int) {
        let machine = machines[index]
        precondition(!machine.isUp, "a running machine keeps its disk")
        diskLosses += 1
        lostIdentities.insert(machine.disk.identity.node)
        if machine.ownedClaim { lostClaim = true }
        machine.disk = SimulatedDisk(identitySeed: random.next())
        machine.written = [:]
        machine.ownedClaim = false
        tell("\(machine.name) loses its disk")
    }

    /// Gives a machine another address, as DHCP may.
    package func move(_ index: Int) {
        addressesGiven += 1
        let machine = machines[index]
        guard case .v4(let network) = machine.network.address else { return }
        machine.address.ip = .v4(network + 0x100 + addressesGiven)
        tell("\(machine.name) moves to \(machine.address)")
        step(machine, .interfaces([machine.interface]))
    }

    /// Writes a user entry on one machine. `nil` deletes the entry.
    package func write(_ value: [UInt8]?, key: String, on index: Int) {
        let machine = machines[index]
        guard machine.isUp else { return }
        var actions: [NodeAction] = []
        let clock = machine.clock.now(now)
        do {
            if let value {
                try machine.withNode {
                    try $0.put(bucket: "users", key: key, value: value, at: clock, into: &actions)
                }
            } else {
                try machine.withNode {
                    try $0.delete(bucket: "users", key: key, at: clock, into: &actions)
                }
            }
        } catch {
            tell("\(machine.name) rejects the write to \(key): \(error)")
            return
        }
        // The write counts as acknowledged only if all its actions completed.
        machine.written[key] = .none
        if carryOut(actions, of: machine) { machine.written.updateValue(value, forKey: key) }
        noteStep(of: machine)
    }

    /// Runs an operator request against a machine's node.
    package func perform<Answer>(
        on index: Int, _ request: (inout Node, Now, inout [NodeAction]) throws -> Answer
    ) rethrows -> Answer? {
        let machine = machines[index]
        var actions: [NodeAction] = []
        let clock = machine.clock.now(now)
        let answer = try machine.withNode { try request(&$0, clock, &actions) }
        carryOut(actions, of: machine)
        noteStep(of: machine)
        return answer
    }

    /// Injects a control frame from one member to another, bypassing the sender's node.
    package func say(_ frame: ControlFrame, as index: Int, to other: Int) {
        guard let key = machines[index].node?.configuration.identity.staticKey.publicKey else {
            return
        }
        step(machines[other], .controlFrame(frame.encode(), from: key))
    }

    /// Reports bulk traffic from one machine to another.
    package func sendBulk(from index: Int, to other: Int) {
        guard let key = machines[other].node?.configuration.identity.staticKey.publicKey else {
            return
        }
        step(machines[index], .bulkSent(key))
    }

    func stop(_ machine: SimulatedMachine) {
        guard machine.isUp else { return }
        tell("\(machine.name) stops")
        noteClaim(of: machine)
        endStreams(of: machine)
        machine.stop()
    }

    private func noteClaim(of machine: SimulatedMachine) {
        guard let view = machine.node?.foundingView else { return }
        if view.isOwner || view.phase == .claiming { machine.ownedClaim = true }
    }

    func crashNow(_ machine: SimulatedMachine) {
        stop(machine)
        if diskLosses < options.faults.diskLossLimit, chance(options.faults.diskLoss) {
            loseDisk(of: machine.index)
        }
        let downTime = random.duration(in: options.faults.downTime)
        add(.start(machine: machine.index), after: downTime)
    }

    // MARK: - Random faults

    var faults: FaultPlan { faultsAreOver ? FaultPlan() : options.faults }

    func chance(_ probability: Double) -> Bool {
        probability > 0 && Double(random.next() >> 11) / 9_007_199_254_740_992 < probability
    }

    private func pause(mean: Duration) -> Duration {
        random.duration(in: .zero...(mean * 2))
    }

    func scheduleFaults() {
        for machine in machines {
            scheduleCrash(of: machine.index)
            scheduleMove(of: machine.index)
        }
        if options.faults.beginsSplit {
            add(.halve, after: .zero)
        } else if let mean = options.faults.partitionInterval {
            add(.partition, after: pause(mean: mean))
        }
        if let mean = options.faults.writeInterval { add(.write, after: pause(mean: mean)) }
    }

    private func scheduleCrash(of index: Int) {
        guard let mean = options.faults.crashInterval else { return }
        add(.crash(machine: index), after: pause(mean: mean))
    }

    private func scheduleMove(of index: Int) {
        guard let mean = options.faults.moveInterval else { return }
        add(.move(machine: index), after: pause(mean: mean))
    }

    func randomCrash(_ machine: SimulatedMachine) {
        guard !faultsAreOver else { return }
        defer { scheduleCrash(of: machine.index) }
        guard machine.isUp else { return }
        if chance(options.faults.orderlyStop) {
            step(machine, .command(.leave))
        } else if chance(options.faults.crashMidway) {
            machine.actionsUntilCrash = Int(random.next() % 4)
            return
        }
        crashNow(machine)
    }

    func randomHalves() {
        partition = Set(machines.map(\.index).shuffled(using: &random).prefix(machines.count / 2))
        tell("network split: \(partition.sorted()) from the others")
        add(.mend, after: random.duration(in: options.faults.partitionLength))
        if let mean = options.faults.partitionInterval { add(.partition, after: pause(mean: mean)) }
    }

    func randomPartition() {
        guard !faultsAreOver, let mean = options.faults.partitionInterval else { return }
        partition = Set(machines.map(\.index).filter { _ in random.next() & 1 == 0 })
        tell("network split: \(partition.sorted()) from the others")
        add(.mend, after: random.duration(in: options.faults.partitionLength))
        add(.partition, after: pause(mean: mean))
    }

    func randomMove(_ machine: SimulatedMachine) {
        guard !faultsAreOver, !machine.hasStaticAddress else { return }
        move(machine.index)
        scheduleMove(of: machine.index)
    }

    func randomWrite() {
        guard !faultsAreOver, let mean = options.faults.writeInterval else { return }
        let index = Int(random.next() % UInt64(machines.count))
        let value = random.next() % 4 == 0 ? nil : random.bytes(Int(random.next() % 64))
        write(value, key: "k\(random.next() % 6)", on: index)
        add(.write, after: pause(mean: mean))
    }
}
