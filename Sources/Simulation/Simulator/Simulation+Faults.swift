import Cryptography
import MeshBase
import MeshNode
import NetAddress

/// Scripted and random fault injection.
extension Simulation {
    /// Ends all faults and starts every machine. From here on, the simulation must converge.
    package func heal() {
        faultsAreOver = true
        network.partition = []
        network.separated = []
        datastores.cutOff = nil
        tell("all faults end")
        for machine in machines {
            machine.actionsUntilCrash = nil
            if !machine.isUp { after(.zero) { $0.start(machine) } }
        }
    }

    /// Partitions the machines in `side` from all others until ``heal()`` or ``rejoin()``.
    package func split(_ side: Set<Int>) {
        network.partition = side
        tell("network partition isolates \(side.sorted())")
    }

    /// Blocks traffic among these machines until ``heal()`` or ``rejoin()``. They still reach all
    /// others.
    package func separate(_ machines: Set<Int>) {
        network.separated = machines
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
                    ? .v4(0x2D13_0002 + addressesGiven << 8) : address, at: now)
        }
        for machine in machines where machine.site == machines[index].site {
            guard let link = machine.ipv6Link else { continue }
            link.gateway.routers[0].reboot(address: link.end.ip, at: now)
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
        network.partition = []
        network.separated = []
        tell("network partition ends")
    }

    /// Crashes a machine. It restarts after `downTime`, or on ``heal()``.
    package func crash(_ index: Int, downTime: Duration? = nil) {
        stop(machines[index])
        if let downTime { after(downTime) { $0.start($0.machines[index]) } }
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
        datastores.histories.loseDisk(of: machine.disk.identity.node)
        if machine.ownedClaim { lostClaim = true }
        machine.disk = SimulatedDisk(identitySeed: random.next())
        machine.written = [:]
        machine.ownedClaim = false
        tell("\(machine.name) loses its disk")
    }

    /// Gives a machine the token that members store after the bootstrap, from its next start.
    package func installMemberToken(on index: Int) {
        machines[index].token = machines[index].token.afterBootstrap ?? machines[index].token
    }

    /// Changes the hardware that a machine has from its next start.
    package func setSerialNumber(_ number: Int?, of index: Int) {
        machines[index].serialNumber = number
    }

    /// Gives a machine another address, as DHCP may.
    package func move(_ index: Int) {
        addressesGiven += 1
        let machine = machines[index]
        guard case .v4(let network) = machine.network.address else { return }
        machine.address.ip = .v4(network + 0x100 + addressesGiven)
        tell("\(machine.name) moves to \(machine.address)")
        announceInterfaces(of: machine)
    }

    /// Writes a user entry on one machine. `nil` deletes the entry.
    package func write(_ value: [UInt8]?, key: String, on index: Int) {
        let machine = machines[index]
        guard machine.isUp else { return }
        var actions: [NodeAction] = []
        let clock = machine.clock.now(now)
        do {
            try machine.withNode { node in
                try node.perform(at: clock, into: &actions) {
                    if let value {
                        try $0.records.put(bucket: "users", key: key, value: value, &$0.context)
                    } else {
                        try $0.records.delete(bucket: "users", key: key, &$0.context)
                    }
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
        on index: Int, _ request: (inout Node) throws -> Answer
    ) rethrows -> Answer? {
        let machine = machines[index]
        var actions: [NodeAction] = []
        let clock = machine.clock.now(now)
        let answer = try machine.withNode { try $0.perform(at: clock, into: &actions, request) }
        carryOut(actions, of: machine)
        noteStep(of: machine)
        return answer
    }

    /// Injects a control frame from one member to another, bypassing the sender's node.
    package func say(_ frame: ControlFrame, as index: Int, to other: Int) {
        guard let key = machines[index].staticKey else { return }
        step(machines[other], .controlFrame(frame.encode(), from: key))
    }

    /// Reports bulk traffic from one machine to another.
    package func sendBulk(from index: Int, to other: Int) {
        guard let key = machines[other].staticKey else { return }
        step(machines[index], .bulkSent(key))
    }

    package func sendBulk(from index: Int, toGuest key: StaticPublicKey) {
        step(machines[index], .bulkSent(key))
    }

    func stop(_ machine: SimulatedMachine) {
        guard machine.isUp else { return }
        tell("\(machine.name) stops")
        noteClaim(of: machine)
        network.endStreams(of: machine)
        machine.stop()
    }

    private func noteClaim(of machine: SimulatedMachine) {
        guard let view = machine.node?.cluster.bootstrapping.view else { return }
        if view.isOwner || view.phase == .claiming { machine.ownedClaim = true }
    }

    func crashNow(_ machine: SimulatedMachine) {
        stop(machine)
        if diskLosses < options.faults.diskLossLimit, chance(options.faults.diskLoss) {
            loseDisk(of: machine.index)
        }
        after(random.duration(in: options.faults.downTime)) { $0.start(machine) }
    }

    // MARK: - Random faults

    var faults: FaultPlan { faultsAreOver ? FaultPlan() : options.faults }

    func chance(_ probability: Double) -> Bool { random.chance(probability) }

    /// Schedules an event at a random time, or never if `mean` is `nil`.
    private func after(mean: Duration?, _ event: @escaping (Simulation) -> Void) {
        if let mean { after(random.duration(in: .zero...(mean * 2)), event) }
    }

    func scheduleFaults() {
        for machine in machines {
            after(mean: options.faults.crashInterval) { $0.randomCrash(machine) }
            after(mean: options.faults.moveInterval) { $0.randomMove(machine) }
        }
        if options.faults.beginsSplit {
            after(.zero) { $0.randomHalves() }
        } else {
            after(mean: options.faults.partitionInterval) { $0.randomPartition() }
        }
        after(mean: options.faults.writeInterval) { $0.randomWrite() }
    }

    private func randomCrash(_ machine: SimulatedMachine) {
        guard !faultsAreOver else { return }
        defer { after(mean: options.faults.crashInterval) { $0.randomCrash(machine) } }
        guard machine.isUp else { return }
        if chance(options.faults.orderlyStop) {
            step(machine, .command(.leave))
        } else if chance(options.faults.crashMidway) {
            machine.actionsUntilCrash = Int(random.next() % 4)
            return
        }
        crashNow(machine)
    }

    private func randomHalves() {
        splitTemporarily(
            Set(machines.map(\.index).shuffled(using: &random).prefix(machines.count / 2)))
    }

    private func randomPartition() {
        guard !faultsAreOver else { return }
        splitTemporarily(Set(machines.map(\.index).filter { _ in random.next() & 1 == 0 }))
    }

    private func splitTemporarily(_ side: Set<Int>) {
        network.partition = side
        tell("network split: \(network.partition.sorted()) from the others")
        after(random.duration(in: options.faults.partitionLength)) {
            $0.network.partition = []
            $0.tell("network partition ends")
        }
        after(mean: options.faults.partitionInterval) { $0.randomPartition() }
    }

    private func randomMove(_ machine: SimulatedMachine) {
        guard !faultsAreOver, !machine.hasStaticAddress else { return }
        move(machine.index)
        after(mean: options.faults.moveInterval) { $0.randomMove(machine) }
    }

    private func randomWrite() {
        guard !faultsAreOver else { return }
        let index = Int(random.next() % UInt64(machines.count))
        let value = random.next() % 4 == 0 ? nil : random.bytes(Int(random.next() % 64))
        write(value, key: "k\(random.next() % 6)", on: index)
        after(mean: options.faults.writeInterval) { $0.randomWrite() }
    }
}
