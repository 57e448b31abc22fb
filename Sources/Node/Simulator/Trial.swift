import MeshBase

/// Runs a simulation through a fault phase and a recovery phase.
package struct Trial {
    package let simulation: Simulation
    /// The invariant violations, followed by the liveness conditions that are still unmet.
    package let problems: [String]
    /// The time from the end of the faults to convergence, or `nil` if it never converged.
    package let recovery: Duration?

    /// Runs a simulation.
    ///
    /// - Parameters:
    ///   - faultsFor: How long faults are injected.
    ///   - limit: How long the simulation may take to converge afterward.
    package init(
        _ options: SimulationOptions, faultsFor: Duration = .seconds(90),
        limit: Duration = .seconds(180)
    ) {
        let simulation = Simulation(options: options)
        simulation.run(until: simulation.now + faultsFor) { !$0.violations.isEmpty }
        var recovery: Duration?
        if simulation.violations.isEmpty {
            simulation.heal()
            let healed = simulation.now
            let hasConverged = simulation.run(until: healed + limit) {
                !$0.violations.isEmpty || $0.outstandingProblems.isEmpty
            }
            if hasConverged { recovery = simulation.now - healed }
        }
        self.simulation = simulation
        self.recovery = recovery
        problems = simulation.violations + (recovery == nil ? simulation.outstandingProblems : [])
    }

    /// Returns the problems and the end of the trace, for a failing test.
    package func story(lines: Int = 80) -> String {
        let seed = simulation.options.seed
        return """
            seed \(seed): \(problems.joined(separator: "; "))
            \(simulation.traceTail(lines))
            replay: EDGEVPN_SEED=\(seed) swift test --filter oneChosenWorld
            """
    }
}
