import MeshBase

/// The kinds of seeded simulation.
package enum SimulationKind: String, CaseIterable, Sendable {
    /// ``BootstrapSimulation``
    case bootstrapping = "founding"
    /// The same, with up to four times as many machines as the policy expects.
    case crowds
    /// ``LeaseSimulation``
    case leases
    /// ``Deployment``: complete nodes with real cryptography.
    case nodes
}

/// The result of one simulation.
package struct SimulationOutcome: Hashable, Sendable {
    package var seed: UInt64
    /// The first invariant violation.
    package var violation: String?
    package var events: Int
    /// For bootstrap simulations, whether every machine learned of the cluster after the faults
    /// ended.
    package var isDecided = false
    /// For bootstrap simulations, whether all members joined the datastore.
    package var isWhole = false
    /// Set if two groups that could not know of each other each bootstrapped a cluster.
    package var separateBootstraps: String?
}

/// Runs one simulation for each seed in a range.
package enum SeedRunner {
    package static func outcome(of kind: SimulationKind, seed: UInt64) -> SimulationOutcome {
        switch kind {
        case .bootstrapping, .crowds:
            let scenario: BootstrapScenario = kind == .crowds ? .crowded(seed) : .varied(seed)
            let world = BootstrapSimulation(scenario: scenario, seed: seed)
            world.run()
            return world.outcome
        case .leases:
            var world = LeaseSimulation(seed: seed)
            world.run()
            return SimulationOutcome(seed: seed, violation: world.violation, events: world.events)
        case .nodes:
            let run = DeploymentRun(Deployment(seed: seed))
            return SimulationOutcome(
                seed: seed, violation: run.failure?.text, events: run.simulation.steps)
        }
    }

    /// Runs the simulations in `lanes` parallel tasks. The results are sorted by seed.
    package static func run(
        _ seeds: Range<UInt64>, lanes: Int,
        outcome: @escaping @Sendable (UInt64) -> SimulationOutcome
    ) async -> [SimulationOutcome] {
        let lanes = UInt64(max(lanes, 1))
        return await withTaskGroup(of: [SimulationOutcome].self) { group in
            for lane in 0..<lanes {
                group.addTask { seeds.filter { $0 % lanes == lane }.map(outcome) }
            }
            var outcomes: [SimulationOutcome] = []
            for await part in group { outcomes += part }
            return outcomes.sorted { $0.seed < $1.seed }
        }
    }
}

extension BootstrapSimulation {
    package var outcome: SimulationOutcome {
        SimulationOutcome(
            seed: seed, violation: violation, events: eventCount, isDecided: decidedAt != nil,
            isWhole: isComplete, separateBootstraps: checker.separateBootstraps)
    }
}
