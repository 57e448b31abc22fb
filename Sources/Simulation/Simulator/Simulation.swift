import ClusterModel
import Cryptography
import DNS
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import WireGuard
import SimulatedDHT

/// A deterministic simulation that runs the production ``Node`` with a virtual network, clocks and
/// disks.
///
/// The same seed and options always give the same events, in the same order, and the same
/// ``traceHash``. Nothing sleeps, and all randomness derives from the seed.
package final class Simulation {
    package let options: SimulationOptions
    package private(set) var now = BootInstant(nanoseconds: 1_000_000_000)
    package private(set) var trace: [String] = []
    package private(set) var steps = 0
    var random: SeededGenerator
    var machines: [SimulatedMachine] = []
    var datastores = SimulatedDatastores()
    package private(set) lazy var network: SimulatedNetwork = SimulatedNetwork(in: self)
    package private(set) lazy var hosts: DatastoreSimulator = DatastoreSimulator(in: self)
    private(set) lazy var safety: SafetyChecker = SafetyChecker(in: self)
    /// The invariant violations, without duplicates.
    package internal(set) var violations: [String] = []
    /// When each echo flow last received a reply.
    var echoReplies: [UInt32: BootInstant] = [:]
    /// The machines that have replied to each echo flow.
    var echoResponders: [UInt32: Set<Int>] = [:]
    /// The machines whose kernels corrupt GSO sends.
    package var machinesWithBrokenGSO: Set<Int> = []
    /// The machines that ignore the admin log.
    package var machinesWithoutAdminLog: Set<Int> = []
    var diskLosses = 0
    var servedCalls: Set<IncomingCall> = []
    var callResults: [UInt64: Result<[UInt8], CallFailure>] = [:]
    /// How many servers a cluster may have above its target, as during `cluster move`.
    package var extraServers: Int = 0
    /// The identities that were lost with their disks.
    var lostIdentities: Set<NodeID> = []
    /// Whether a machine that held or requested the bootstrap claim has lost its disk.
    var lostClaim = false
    var faultsAreOver = false
    var addressesGiven: UInt32 = 0
    /// The admin key, which signs revocations.
    package let rootKey: SigningKey
    /// Keeps a copy of every datagram that arrives, for tests that replay them.
    package var recordsDatagrams = false
    private var recorded: [(machine: Int, bytes: [UInt8], source: SocketAddress)] = []
    /// Called with every input before the node receives it.
    package var observer: ((_ machine: Int, NodeInput) -> Void)?
    private var queue = EventQueue<(Simulation) -> Void>()

    private var traceFingerprint = Fingerprint()
    private var nextCheck = BootInstant.zero
    private var pace = (second: UInt64(0), steps: 0)

    package init(options: SimulationOptions) {
        self.options = options
        random = SeededGenerator(seed: options.seed)
        datastores.grantBytes = options.grantBytes
        var token = SimulationToken(options: options, random: &random)
        var drawn: [(delay: Duration, seed: UInt64)] = []
        for _ in 0..<options.machines {
            drawn.append((random.duration(in: .zero...options.startSpread), random.next()))
        }
        if options.namesFounder, let first = drawn.first {
            let founder = SimulatedDisk(identitySeed: first.seed).identity.node
            token = SimulationToken(options: options, founder: founder, random: &random)
        }
        rootKey = token.rootKey
        if options.policy?.mode == .voters {
            for machine in drawn.dropLast(options.agents + options.growth) {
                token.name(voter: SimulatedDisk(identitySeed: machine.seed).identity.node)
            }
        }
        for (index, (delay, identitySeed)) in drawn.enumerated() {
            let machine = SimulatedMachine(
                index: index, identitySeed: identitySeed,
                token: index >= options.machines - options.growth
                    ? token.token.grown() : token.token,
                role: index >= options.machines - options.agents ? .agent : .auto,
                usesLocalDiscovery: options.usesLocalDiscovery)
            machines.append(machine)
            machine.settings.clusterKind.isKubernetes = options.hasPods
            if options.usesDHT { machine.settings.dhtMode = .private }
            if options.usesPublicDHT { machine.settings.dhtMode = .public }
            if options.startsWithStoredKeys { machine.identityOrigin = .stored }
            machine.keepsLog = options.keepsLogs
            machine.serviceTime = options.serviceTime
            machine.settings.fixedIPv4 = options.fixedAddresses[index]
            machine.outsideNetworks = options.outsideNetworks[index] ?? []
            machine.settings.offeredNetworks = options.offeredNetworks[index] ?? []
            machine.settings.acceptedNetworks = options.acceptedNetworks[index] ?? []
            machine.settings.offersExit = options.exits.contains(index)
            machine.settings.exitNode = options.exitNodes[index]
            machine.settings.exitFallback = options.exitFallback
            if !options.nats.isEmpty {
                machine.settle(
                    behind: index < options.nats.count ? options.nats[index] : nil,
                    acceptingInput: options.routersAcceptInput)
                if let outermost = machine.gateway.routers.indices.last {
                    machine.gateway.routers[outermost].portBlock = options.portBlock
                }
                if let other = options.sharedLANs[index] { machine.settle(beside: machines[other]) }
                machine.canOpenSockets =
                    options.routersAcceptInput || options.guessesPorts || options.usesStreams
                    || options.usesPublicDHT
                if options.guessesPorts { machine.settings.portGuessing = .on }
            }
            after(options.startDelays[index] ?? delay) { $0.start(machine) }
        }
        scheduleFaults()
        if options.usesPublicDHT { network.startPublicDHT() }
    }

    /// A hash of all events. It is equal for equal seeds.
    package var traceHash: UInt64 { traceFingerprint.value }

    /// The invariant violations so far.
    package var safetyViolations: [String] {
        safety.checkEverything()
        return violations
    }

    /// Records a violation once, and adds it to the trace.
    func report(_ violation: String) {
        guard !violations.contains(violation) else { return }
        violations.append(violation)
        tell("VIOLATION: \(violation)")
    }

    // MARK: - Running

    /// How often the invariants are checked.
    private static let checkInterval = Duration.milliseconds(250)
    /// The maximum wakeups per second. More means that a deadline is stuck in the past, which would
    /// make a real control thread spin.
    private static let wakeLimit = 1_000
    /// The maximum steps per machine and second, far above any healthy rate.
    private static let stepLimit = 5_000

    /// Runs until `time`, or until `isDone` holds at one of the regular checks.
    ///
    /// - Returns: whether `isDone` held.
    @discardableResult
    package func run(until time: BootInstant, isDone: (Simulation) -> Bool = { _ in false }) -> Bool
    {
        while let next = queue.nextTime, next <= time, let item = queue.popFirst() {
            now = max(now, item.time)
            steps += 1
            traceFingerprint.mix(now)
            item.event(self)
            countStep()
            if now >= nextCheck {
                nextCheck = now + Self.checkInterval
                safety.checkEverything()
                if isDone(self) { return true }
            }
        }
        now = max(now, time)
        return isDone(self)
    }

    private func countStep() {
        let second = now.nanoseconds / 1_000_000_000
        if pace.second != second { pace = (second, 0) }
        pace.steps += 1
        precondition(
            pace.steps < Self.stepLimit * machines.count * machines.count,
            "simulated time does not advance:\n\(traceTail())")
    }

    /// Schedules an event.
    func after(_ delay: Duration, _ event: @escaping (Simulation) -> Void) {
        queue.add(event, at: now + delay)
    }

    /// Schedules an event that has no effect if the machine has started again by then.
    func after(
        _ delay: Duration, on machine: SimulatedMachine, _ event: @escaping (Simulation) -> Void
    ) {
        after(delay) { [life = machine.life] in if machine.life == life { event($0) } }
    }

    // MARK: - Machines

    func start(_ machine: SimulatedMachine) {
        guard !machine.isUp, !machine.isExcluded else { return }
        machine.life += 1
        machine.clock = newClock()
        var actions: [NodeAction] = []
        machine.start(seed: random.bytes32(), at: now, into: &actions)
        tell("\(machine.name) starts")
        carryOut(actions, of: machine)
        announceInterfaces(of: machine)
        if network.publicDHT != nil { step(machine, .dhtBootstrap([LargeDHT.router])) }
        if let peers = machine.peers {
            step(machine, .candidates(peers))
        } else if options.usesDHT {
            step(machine, .dhtBootstrap([machines[0].address]))
        } else if !machine.settings.usesLocalDiscovery, machine.index != 0 {
            step(machine, .candidates([machines[0].address]))
        }
    }

    func announceInterfaces(of machine: SimulatedMachine) {
        step(machine, .interfaces(machine.networks))
        if machine.settings.mapsPorts { step(machine, .gatewayChanged(machine.gatewayLink)) }
    }

    /// Creates the clock for a new run, with its own boot time, drift and wall clock error.
    private func newClock() -> SimulatedClock {
        let drift = options.faults.clockDrift
        let unit = random.fraction()
        let error = options.faults.wallClockError
        return SimulatedClock(
            start: now,
            origin: .zero + random.duration(in: .milliseconds(1)...(.seconds(10))),
            rate: drift == 0 ? 1 : 1 - drift + 2 * drift * unit,
            wallError: options.wallClockOffset
                + (error == 0 ? 0 : Int64.random(in: -error...error, using: &random)))
    }

    func step(_ machine: SimulatedMachine, _ input: NodeInput) {
        inject(input, into: machine.index)
    }

    /// Passes an input to a machine's node, and returns the actions that it has executed.
    @discardableResult
    package func inject(_ input: NodeInput, into index: Int) -> [NodeAction] {
        let machine = machines[index]
        guard machine.isUp else { return [] }
        observer?(machine.index, input)
        var actions: [NodeAction] = []
        machine.withNode { $0.receive(input, at: machine.clock.now(now), into: &actions) }
        carryOut(actions, of: machine)
        noteStep(of: machine)
        if let clone = machine.withNode({ $0.supersededBy }) { renewIdentity(of: machine, clone) }
        return actions
    }

    /// Schedules a node's next wakeup after a step.
    func noteStep(of machine: SimulatedMachine) {
        let next = machine.withNode { $0.deadline }
        guard let deadline = next, deadline != .distantFuture else { return }
        let time =
            max(machine.clock.global(deadline), now + .microseconds(1)) + machine.timerLateness
        if machine.wakeAt.map({ time < $0 || $0 < now }) ?? true {
            machine.wakeAt = time
            after(time - now, on: machine) { if machine.wakeAt == time { $0.wake(machine) } }
        }
    }

    private func wake(_ machine: SimulatedMachine) {
        machine.wakeAt = nil
        if machine.countWake(at: now) == Self.wakeLimit {
            report("\(machine.name) is in a busy loop")
        }
        step(machine, .timeout)
    }

    /// Executes the actions in order. Returns `false` if the machine crashed before finishing.
    @discardableResult
    func carryOut(_ actions: [NodeAction], of machine: SimulatedMachine) -> Bool {
        var (forwardingChanged, hasLostVote) = (false, false)
        for action in actions where !(hasLostVote && action.isDatagram) {
            if let left = machine.actionsUntilCrash {
                if left == 0 {
                    crashNow(machine)
                    return false
                }
                machine.actionsUntilCrash = left - 1
            }
            switch action {
            // The virtual network never fragments.
            case .send(let bytes, let target), .sendUnfragmented(let bytes, let target):
                network.transmit(bytes, from: machine, to: target)
            case .sendSegmented(let datagrams, let target):
                guard !machinesWithBrokenGSO.contains(machine.index) else { break }
                for bytes in datagrams { network.transmit(bytes, from: machine, to: target) }
            case .sendWithTTL(let bytes, let target, _):
                network.transmit(bytes, from: machine, to: target, arrives: false)
            case .sendMulticast(let bytes, let target):
                network.transmitMulticast(bytes, from: machine, to: target)
            case .persist(let record):
                machine.disk.write(record, of: machine.node)
                if case .leases = record, machine.disk.isFailing, !machine.hasStoppedVoting {
                    hasLostVote = true
                }
            case .host(let command):
                hosts.order(command, on: machine)
            case .maintenance(let output):
                hosts.execute(output, of: machine)
            case .log(let level, let text):
                if level != .debug || options.tracesPaths { tell("\(machine.name): \(text)") }
            case .pong(let id, _):
                machine.pongs.append(id)
            case .call(let output): execute(output, of: machine)
            case .forwardingChanged(let change):
                forwardingChanged = true
                if change == .all { machine.fullSnapshots += 1 }
            case .socket(let command):
                network.execute(command, of: machine)
            case .record(let lines):
                machine.bootstrapLogs[machine.bootstrapLogs.count - 1] += lines
            case .gateway(let request):
                network.execute(request, of: machine)
            case .addressesChanged, .namesChanged, .resolvePeers:
                break
            }
        }
        if forwardingChanged { machine.snapshots += 1 }
        if hasLostVote { reloadLeases(of: machine) }
        reportSavedLog(of: machine)
        return true
    }

    func repairDisk(of machine: SimulatedMachine) {
        machine.disk.repair()
        if machine.hasStoppedVoting { reloadLeases(of: machine) }
        reportSavedLog(of: machine)
    }

    private func reportSavedLog(of machine: SimulatedMachine) {
        guard !machine.disk.isFailing, machine.withNode({ $0.hasUnsavedAdminLog }) == true else {
            return
        }
        step(machine, .adminLogSaved)
    }

    private func reloadLeases(of machine: SimulatedMachine) {
        machine.hasStoppedVoting = machine.disk.isFailing
        tell("\(machine.name) \(machine.hasStoppedVoting ? "stops" : "resumes") voting on leases")
        step(machine, .leasesReloaded(machine.disk.savedLeases))
    }

    // MARK: - Receiving datagrams

    func deliver(_ bytes: [UInt8], to machine: SimulatedMachine, from source: SocketAddress) {
        guard machine.isUp else { return }
        if recordsDatagrams { recorded.append((machine.index, bytes, source)) }
        if options.hashesDatagrams {
            traceFingerprint.mix(bytes)
        } else {
            traceFingerprint.mix(bytes.count)
        }
        var (bytes, source) = (bytes, source)
        let relayed = machine.withNode { $0.relayed(bytes, from: source) }
        if case .arrived(let inner, let address) = relayed {
            (bytes, source) = (inner, address)
        }
        guard bytes.first == 4 else {
            step(machine, .datagram(bytes, from: source))
            return
        }
        for input in machine.openPacket(bytes, from: source, at: now) {
            if machinesWithoutAdminLog.contains(machine.index),
                case .controlFrame(let payload, _, _) = input,
                (try? ControlFrame(decoding: payload))?.kind == .adminLog
            {
                continue
            }
            step(machine, input)
        }
        receiveEcho(at: machine)
    }

    /// Returns the datagrams that a machine has received since ``recordsDatagrams`` was set, oldest
    /// first.
    package func recordedDatagrams(to index: Int) -> [([UInt8], SocketAddress)] {
        recorded.filter { $0.machine == index }.map { ($0.bytes, $0.source) }
    }

    func tell(_ text: String) {
        guard trace.count < SimulationOptions.traceLimit else { return }
        trace.append("\(now) \(text)")
    }
}
