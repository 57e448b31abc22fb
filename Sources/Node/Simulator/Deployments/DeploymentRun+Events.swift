import MeshBase
import MeshNode

extension DeploymentRun {
    /// An event that has no duration shows its effects within this time.
    private static let observationSeconds = 4
    private static let briefSeconds = 2

    func run(_ event: DeploymentEvent) throws(DeploymentFailure) {
        simulation.tell("event: \(event)")
        try begin(event)
        simulation.cuts = model.cuts
        // A brief loss of packets is no excuse for a long outage.
        if event.seconds <= Self.briefSeconds { model.cuts = [] }
        updateSparedFlows()
        try run(seconds: event.seconds)
        try checkDoctorDuringFault(event)

        (model.victims, model.cuts, simulation.cuts) = ([], [], [])
        simulation.machines[event.machine].serviceTime = .zero
        simulation.machines[event.machine].timerLateness = .zero
        simulation.heal()
        try run(seconds: Self.observationSeconds)
        try converge()
        restartMonitoring()
    }

    private func begin(_ event: DeploymentEvent) throws(DeploymentFailure) {
        let (index, machine) = (event.machine, simulation.machines[event.machine])
        let neighbors = model.present.filter { $0.site == machine.site }.map(\.index)
        switch event.kind {
        case .powerCut, .sitePowerCut:
            model.victims = event.kind == .powerCut ? [index] : Set(neighbors)
            for victim in model.victims.sorted() { simulation.crash(victim) }
            if event.kind == .sitePowerCut {
                simulation.rebootRouter(of: index, renumbering: false)
            }
        case .restart:
            model.victims = [index]
            simulation.shutDown(index)
        case .slowCPU:
            model.victims = [index]
            machine.serviceTime = .milliseconds(40)
            machine.timerLateness = .milliseconds(300)
        case .newAddress:
            simulation.endStreams(of: machine)
            simulation.move(index)
        case .isolation:
            for other in deployment.usedSites where other != machine.site {
                model.cuts.insert(SiteLink(source: machine.site, destination: other))
                model.cuts.insert(SiteLink(source: other, destination: machine.site))
            }
        case .cut, .oneWayCut:
            let other = simulation.machines[event.argument ?? index].site
            model.cuts.insert(SiteLink(source: machine.site, destination: other))
            if event.kind == .cut {
                model.cuts.insert(SiteLink(source: other, destination: machine.site))
            }
        case .natForgets, .secondUplink:
            simulation.rebootRouter(of: index, renumbering: event.kind == .secondUplink)
            for neighbor in neighbors { simulation.endStreams(of: simulation.machines[neighbor]) }
            if event.kind == .secondUplink {
                simulation.uplinks[machine.site]?.delay += .milliseconds(20)
            }
        case .setHostname: simulation.changeSettings(of: index) { $0.hostname += "x" }
        case .setMetered: simulation.changeSettings(of: index) { $0.isMetered.toggle() }
        case .setRelay:
            simulation.changeSettings(of: index) { $0.relay = $0.relay == .off ? .usual : .off }
        case .addGuest: try addGuest(on: index)
        case .accessApply: try apply(AccessMatrix(bits: event.argument ?? 0))
        case .revoke: try revoke(index, closingCredential: true)
        case .withdraw: try revoke(index, closingCredential: false)
        case .forget: try forget(index)
        case .clusterLeave: try leaveCluster(index)
        case .clusterRemove: try decommission(index)
        case .clusterRestore:
            try maintain(on: server(selectedBy: index)) { simulation.restore(on: $0) }
        case .clusterUpgrade:
            try maintain(on: server(selectedBy: index)) { simulation.upgrade(on: $0) }
        case .clusterMove: try moveServer(server(selectedBy: index))
        }
    }
}
