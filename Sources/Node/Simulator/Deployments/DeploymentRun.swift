import Cryptography
import MeshBase
import MeshNode
import NetAddress

/// The first invariant that a deployment violated.
package struct DeploymentFailure: Error, Hashable, Sendable {
    package enum Invariant: String, Sendable {
        case safety, mesh, cluster, doctor, reachability, dns, outage, stability, command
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
    }

    package let deployment: Deployment
    package let simulation: Simulation
    package private(set) var failure: DeploymentFailure?

    private(set) var stage = Stage.boot
    var model: DeploymentModel
    var flows: [MonitoredFlow] = []
    var nextFlow: UInt32 = 0
    let token: NetworkToken
    let adminKey: SigningKey
    var guestAddress: IPAddress?
    private var ticks = 0

    static let tick = Duration.milliseconds(500)
    private static let bootFaultSeconds = 60
    private static let convergenceSeconds = 180
    /// The runtime resolves the configured peers again at this interval.
    private static let lookupTicks = 120

    /// - Parameter configure: turns on logs or hashes.
    package init(
        _ deployment: Deployment, through last: Stage = .reachability,
        configure: (inout SimulationOptions) -> Void = { _ in }
    ) {
        precondition(deployment.isValid, "the deployment is one that the documentation supports")
        self.deployment = deployment
        model = DeploymentModel(deployment)
        var options = deployment.simulationOptions
        configure(&options)
        simulation = Simulation(options: options)
        (token, adminKey) = deployment.makeToken(in: simulation)
        do throws(DeploymentFailure) {
            for next in Stage.allCases where next <= last { try run(next) }
        } catch { failure = error }
    }

    private func run(_ next: Stage) throws(DeploymentFailure) {
        stage = next
        switch next {
        case .boot: try boot()
        case .events:
            try startFlows()
            for event in deployment.events { try run(event) }
        case .calm: try checkCalm()
        case .reachability:
            try checkReachability()
            try checkServices()
            try checkCalls()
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
        try run(
            seconds: deployment.hasBootFaults
                ? Self.bootFaultSeconds : Int(simulation.options.startSpread.components.seconds))
        simulation.heal()
        try converge()
        guard !model.absent.isEmpty else { return }
        for machine in model.absent.sorted().map({ simulation.machines[$0] }) {
            machine.isExcluded = false
            simulation.start(machine)
        }
        model.absent = []
        try converge()
    }

    func converge() throws(DeploymentFailure) {
        try wait(seconds: Self.convergenceSeconds) {
            initializeClusterIfManual()
            return flowProblem ?? convergenceProblem
        }
    }

    /// Runs until there is no problem, and throws the one that remains at the time limit.
    func wait(seconds: Int, for problem: () -> DeploymentFailure?) throws(DeploymentFailure) {
        let deadline = simulation.now + .seconds(seconds)
        while let remaining = problem() {
            guard simulation.now < deadline else { throw remaining }
            try run(seconds: 2)
        }
    }

    func run(seconds: Int) throws(DeploymentFailure) {
        let end = simulation.now + .seconds(seconds)
        while simulation.now < end {
            ticks += 1
            for machine in simulation.machines
            where (ticks + machine.index).isMultiple(of: Self.lookupTicks) {
                simulation.step(machine, .candidates(machine.peers ?? []))
            }
            for flow in flows { ping(flow) }
            simulation.run(until: simulation.now + Self.tick)
            if let violation = simulation.violations.first {
                throw DeploymentFailure(.safety, violation)
            }
            try checkOutages()
        }
    }

    func id(of index: Int) -> NodeID {
        let machine = simulation.machines[index]
        return machine.id ?? machine.disk.identity.node
    }
}
