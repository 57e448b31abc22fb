import Cryptography
import MeshBase
import MeshNode
import NetAddress
import RecoveryPlanning

/// The first invariant that a deployment violated.
package struct DeploymentFailure: Error, Hashable, Sendable {
    package enum Invariant: String, Sendable {
        case safety, mesh, cluster, doctor, reachability, dns, outage, stability, command, leases,
            remedy, connections, uplink, leak
    }

    package let invariant: Invariant
    package let text: String

    init(_ invariant: Invariant, _ text: String) {
        self.invariant = invariant
        self.text = "\(invariant): \(text)"
    }
}

/// Runs a deployment with complete nodes, up to the first violation of an invariant.
package final class DeploymentRun {
    package enum Stage: CaseIterable, Comparable, Sendable {
        /// The machines boot, possibly under random faults, and converge. Late machines follow.
        case boot
        /// Pings start. Each event happens, and the deployment converges again.
        case events
        /// Nothing happens, and no path may change.
        case calm
        /// Idle pairs ping and resolve each other.
        case reachability
        /// The pings stop and a machine dies. Each metered site keeps its byte budget.
        case idle
    }

    package let deployment: Deployment
    package let simulation: Simulation
    package private(set) var failure: DeploymentFailure?
    /// What the operator has done, in order.
    package internal(set) var remedies: [Remedy.Action] = []
    /// Lets a test falsify the advice.
    let editRemedy: (Remedy) -> Remedy
    /// The deployment with which the operator has started over.
    var replacement: Deployment?
    /// Whether an event has begun since the deployment last converged.
    var isDisturbed: Bool = false

    private(set) var stage = Stage.boot
    var model: DeploymentModel
    private(set) lazy var traffic: TrafficChecker = TrafficChecker(run: self)
    private(set) lazy var health: HealthChecker = HealthChecker(run: self)
    private lazy var verdicts: VerdictChecker = VerdictChecker(run: self)
    private(set) lazy var commands: AdminCommands = AdminCommands(run: self)
    private(set) lazy var technician: Technician = Technician(run: self)
    var leaks: LeakChecker = LeakChecker()
    let token: NetworkToken
    let adminKey: SigningKey
    var archive: ImageArchive = ImageArchive()
    private var hostnameHolders = HostnameHolders()
    private var ticks = 0

    static let tick = Duration.milliseconds(500)
    private static let bootFaultSeconds = 60

    private static let lookupTicks: Int = Int((PeerLookupTiming.interval / tick).rounded())

    /// - Parameter configure: turns on logs or hashes.
    package init(
        _ deployment: Deployment, through last: Stage = .idle,
        configure: (inout SimulationOptions) -> Void = { _ in },
        editRemedy: @escaping (Remedy) -> Remedy = { $0 }
    ) {
        self.editRemedy = editRemedy
        precondition(deployment.isValid, "the deployment can exist")
        self.deployment = deployment
        model = DeploymentModel(deployment)
        var options = deployment.simulationOptions
        configure(&options)
        simulation = Simulation(options: options)
        (token, adminKey) = deployment.makeToken(deployment.policy, in: simulation)
        do throws(DeploymentFailure) {
            for next in Stage.allCases where next <= last { try run(next) }
        } catch {
            if let replacement {
                failure = DeploymentRun(replacement, through: .boot).failure
            } else {
                failure = error
            }
        }
    }

    private func run(_ next: Stage) throws(DeploymentFailure) {
        stage = next
        switch next {
        case .boot: try boot()
        case .events:
            if deployment.events.contains(where: \.kind.mayLoseVoters) { try commands.checkLease() }
            try traffic.startFlows()
            try runEvents()
            try commands.checkInvitations()
            try commands.checkLease()
        case .calm: try traffic.checkCalm()
        case .reachability:
            try traffic.checkReachability()
            try checkServices()
            try checkCalls()
        case .idle: try traffic.checkUplinks()
        }
    }

    /// The failure, the deployment and the end of its trace.
    package var report: String {
        (["seed \(deployment.seed): \(failure?.text ?? "passed")"] + deployment.summary + [
            simulation.traceTail()
        ])
        .joined(separator: "\n")
    }

    private func boot() throws(DeploymentFailure) {
        try setUp()
        if deployment.startsUnattended, !deployment.hasBootFaults { health.watchLogs() }
        defer { health.watchedLogs = [:] }
        try advance(
            seconds: deployment.hasBootFaults
                ? Self.bootFaultSeconds : Int(simulation.options.startSpread.components.seconds))
        simulation.heal()
        if simulation.diskLosses > 0 {
            model.mayNeedOperator = true
            try repeatLostSetup()
        }
        try technician.converge()
        guard !model.absent.isEmpty else { return }
        let late = model.absent.sorted()
        try advance(seconds: deployment.installationGap)
        startLateMachines()
        try checkMeetings(of: late)
        try technician.converge()
    }

    /// A late machine connects within the deadline, unless it needs the operator.
    private func checkMeetings(of late: [Int]) throws(DeploymentFailure) {
        guard deployment.options.contains(.publicDHT), !model.mayNeedOperator else { return }
        let early = model.present.map(\.index).filter { !late.contains($0) }.map(id(of:))
        try wait(seconds: traffic.meetingSeconds) {
            late.first { index in
                simulation.machines[index].withNode { node in
                    early.contains { node.members[$0]?.state == .alive }
                } != true
            }.map { DeploymentFailure(.mesh, "n\($0) has not met the earlier machines") }
        }
    }

    func startLateMachines() {
        for machine in model.absent.sorted().map({ simulation.machines[$0] }) {
            machine.isExcluded = false
            simulation.start(machine)
        }
        model.absent = []
    }

    /// Runs until there is no problem, and throws the one that remains at the time limit.
    func wait(seconds: Int, for problem: () -> DeploymentFailure?) throws(DeploymentFailure) {
        let deadline = simulation.now + .seconds(seconds)
        while let remaining = problem() {
            guard simulation.now < deadline else { throw remaining }
            try advance(seconds: 2)
        }
    }

    func advance(seconds: Int) throws(DeploymentFailure) {
        let end = simulation.now + .seconds(seconds)
        while simulation.now < end {
            ticks += 1
            for machine in simulation.machines
            where (ticks + machine.index).isMultiple(of: Self.lookupTicks) {
                simulation.step(machine, .candidates(machine.peers ?? []))
            }
            for flow in traffic.flows { traffic.ping(flow) }
            simulation.run(until: simulation.now + Self.tick)
            if let violation = simulation.violations.first {
                throw DeploymentFailure(.safety, violation)
            }
            takeImages(isFirst: true)
            try leaks.check(simulation, model)
            try traffic.checkOutages()
            try traffic.checkConnections()
            if ticks.isMultiple(of: 2) { try health.checkLogs() }
            verdicts.noteBreakages()
            try verdicts.judgeDoubtedVerdicts()
            if ticks.isMultiple(of: 10) { try hostnameHolders.check(simulation) }
            if ticks.isMultiple(of: 10) { try verdicts.checkVerdicts() }
        }
    }

    var servers: [Int] {
        model.clusterMachines.map(\.index).filter {
            if case .server = simulation.machines[$0].disk.datastore { true } else { false }
        }
    }

    /// The machines that their role, their token and the access policy allow to be servers.
    var eligibleServers: [Int] {
        model.clusterMachines.filter(\.mayServe).map(\.index).filter { index in
            let isVoter = simulation.machines[index].token.voterGrants.contains {
                $0.issuer == id(of: index)
            }
            return (isVoter || deployment.token != .namedVoters)
                && model.listedRoles[id(of: index)] != .agent
        }
    }

    /// The machine in the mesh that has this identity.
    func index(of node: NodeID?) -> Int? { model.present.first { id(of: $0.index) == node }?.index }

    func id(of index: Int) -> NodeID {
        let machine = simulation.machines[index]
        return machine.id ?? machine.disk.identity.node
    }
}
