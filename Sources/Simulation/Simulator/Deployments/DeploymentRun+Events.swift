import ClusterModel
import MeshBase
import MeshNode

extension DeploymentRun {
    /// An event that has no duration shows its effects within this time.
    private static let observationSeconds = 4
    private static let briefSeconds = 2
    /// Services and calls must work again during a fault that lasts this long.
    private static let failoverSeconds: Int = 25

    func runEvents() throws(DeploymentFailure) {
        // The mistakes of the setup have been corrected.
        model.mayNeedOperator = simulation.diskLosses > 0
        for (position, event) in deployment.events.enumerated() {
            try run(event)
            let next = deployment.events.dropFirst(position + 1).first
            if !event.overlaps || next?.kind.isPlanned ?? true { try recover() }
        }
        // A promotion that is still due is no reason for a warning.
        health.watchLogs()
        try technician.converge(completely: true)
        traffic.restartMonitoring()
        health.watchedLogs = [:]
    }

    private func run(_ event: DeploymentEvent) throws(DeploymentFailure) {
        if event.kind == .clusterMove || event.kind == .damagedData {
            try technician.converge(completely: true)
        }
        if !isDisturbed { takeImages() }
        let isFirstFault = !isDisturbed
        let service =
            isFirstFault && event.seconds >= Self.failoverSeconds ? try publishService() : nil
        if event.kind.isMaintenance { health.watchLogs() }
        simulation.tell("event: \(event)")
        if !event.kind.sparesConnections {
            traffic.connections = []
        } else if isFirstFault {
            traffic.openConnections(service: service)
        }
        isDisturbed = true
        try begin(event)
        simulation.network.cuts = model.cuts
        // A brief loss of packets is no excuse for a long outage.
        if event.seconds <= Self.briefSeconds, isFirstFault, !event.overlaps { model.cuts = [] }
        traffic.updateSparedFlows()
        try advance(seconds: event.seconds)
        try health.checkDoctorDuringFault(event)
        if let service { try checkFailover(of: service) }
        if isFirstFault, event.seconds >= Self.failoverSeconds { try checkCallDuringFault() }
    }

    func recover() throws(DeploymentFailure) {
        try repairDisks()
        model.victims = []
        model.cuts = []
        simulation.network.cuts = []
        for machine in simulation.machines {
            machine.serviceTime = .zero
            machine.timerLateness = .zero
        }
        simulation.heal()
        // Without a cluster machine, only the others' findings show that the cluster is lost.
        let isClusterLost = model.clusterMachines.isEmpty && !simulation.datastores.released.isEmpty
        try advance(
            seconds: isClusterLost ? HealthChecker.detectionSeconds : Self.observationSeconds)
        // The operator may change anything from here on.
        traffic.connections = []
        try repeatLostSetup()
        try commands.repeatLostScaling()
        try technician.converge()
        try commands.replaceEmptyCluster()
        traffic.restartMonitoring()
        health.watchedLogs = [:]
        isDisturbed = false
        simulation.datastores.endSplitBrain()
        // The operator replaces a backup whose cluster is gone.
        if let backup = commands.backup,
            simulation.datastores.released.last?.generation ?? 0 > backup.manifest.generation
        {
            commands.takeBackup()
        }
    }

    private func begin(_ event: DeploymentEvent) throws(DeploymentFailure) {
        let (index, machine) = (event.machine, simulation.machines[event.machine])
        let neighbors = model.present.filter { $0.site == machine.site }.map(\.index)
        switch event.kind {
        case .powerCut, .sitePowerCut:
            let victims = event.kind == .powerCut ? [index] : neighbors
            model.victims.formUnion(victims)
            for victim in victims { simulation.crash(victim) }
            if event.kind == .sitePowerCut {
                simulation.rebootRouter(of: index, renumbering: false)
            }
        case .restart:
            model.victims.insert(index)
            simulation.shutDown(index)
        case .slowCPU:
            model.victims.insert(index)
            machine.serviceTime = .milliseconds(40)
            machine.timerLateness = .milliseconds(300)
        case .newAddress:
            simulation.network.endStreams(of: machine)
            simulation.move(index)
            model.set(.hub, to: false, on: index)
        case .hostileRoute:
            guard let range = simulation.node(of: index)?.ipv4Range else { break }
            var route = OutsideNetwork(range, interface: "eth0")
            route.source = .announcement
            let networks = machine.outsideNetworks
            simulation.setOutsideNetworks(networks + [route], of: index)
            try advance(seconds: 2 * Self.observationSeconds)
            simulation.setOutsideNetworks(networks, of: index)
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
            for neighbor in neighbors {
                simulation.network.endStreams(of: simulation.machines[neighbor])
            }
            if event.kind == .secondUplink {
                simulation.network.uplinks[machine.site]?.delay += .milliseconds(20)
            }
        case .reinstall: reinstall(index)
        case .reinstallServers: servers.forEach(reinstall)
        case .reinstallInTurn:
            // Each replacement takes minutes, so a large cluster keeps most of its agents.
            let agents = model.clusterMachines.map(\.index).filter { !servers.contains($0) }
            for next in servers + agents.prefix(2) {
                reinstall(next)
                traffic.updateSparedFlows()
                try recover()
            }
        case .destroy:
            model.mayNeedOperator = true
            simulation.crash(index)
            commands.exclude(index)
        case .setHostname: try rename(index, to: commands.hostname(index) + "x")
        case .setAddress:
            guard let address = freeAddress else { break }
            if machine.disk.datastore != .none { model.mayNeedOperator = true }
            try technician.restart(index) { $0.settings.fixedIPv4 = address }
        case .copyHostname:
            model.mayNeedOperator = true
            try rename(index, to: commands.hostname(deployment.firstMachine))
        case .dropClusterOption:
            model.mayNeedOperator = true
            try technician.restart(index) { $0.settings.clusterKind = .none }
        case .rotateServerToken:
            model.mayNeedOperator = true
            for server in servers { simulation.datastores[id(of: server)].hasOutdatedToken = true }
            // Each server notices the rotation at its next probe.
            try advance(seconds: 15)
        case .setMetered: technician.changeSettings(of: index) { $0.isMetered.toggle() }
        case .setRelay:
            technician.changeSettings(of: index) { $0.relay = $0.relay == .off ? .unlimited : .off }
        case .addGuest: try commands.addGuest(on: index)
        case .accessApply: try commands.apply(AccessMatrix(bits: event.argument ?? 0))
        case .revoke, .withdraw:
            try commands.revoke(index, closingCredential: event.kind == .revoke)
            if event.argument != nil { simulation.crash(index) }
        case .forget:
            try commands.decommission(index)
            try commands.forget(id(of: index))
        case .clusterLeave:
            try commands.leaveCluster(index)
            if !event.overlaps { try commands.waitForLeaseHandover(of: index) }
        case .clusterRejoin: try commands.leaveAndRejoinCluster(index)
        case .clusterRemove: try commands.decommission(index)
        case .clusterRestore:
            try commands.restoreInPlace(on: commands.server(selectedBy: index))
        case .clusterUpgrade:
            try commands.maintain(on: commands.server(selectedBy: index), needsLease: true) {
                simulation.hosts.upgrade(on: $0)
            }
        case .failingDisk: try commands.requestLease(withFailingDiskOn: index)
        case .readOnlyDisk: try technician.restart(index) { $0.disk.isFailing = true }
        case .damagedFiles: damageFiles(event.argument ?? 0, on: index)
        case .history: try addHistory(whileOff: index)
        case .abandonedDrill: try abandonDrill(on: index, Drill(rawValue: event.argument ?? 0))
        case .serversReturn:
            try recoverWithoutServers(on: index, Drill(rawValue: event.argument ?? 0))
        case .diskImages: try returnFromImages(event.argument ?? 1)
        case .damagedData: try damageData(on: event.argument ?? 0)
        case .forgetInOutage: try commands.forgetDuringOutage(event.argument ?? 0)
        case .clusterScale:
            try commands.scale(to: event.argument ?? 3, isInterrupted: event.overlaps)
        case .clusterMove: try commands.moveServer(commands.server(selectedBy: index))
        }
    }

    func reinstall(_ index: Int) {
        model.mayNeedOperator = true
        model.victims.insert(index)
        model.retired.remove(index)
        if model.guestHost == index { model.guestHost = nil }
        simulation.crash(index)
        simulation.loseDisk(of: index)
        for cluster in simulation.datastores.released
        where !simulation.included.contains(where: { $0.disk.datastore == .server(cluster) }) {
            simulation.datastores.lost.insert(cluster)
            let newVoters = model.present.count {
                $0.mayVote && simulation.machines[$0.index].disk.state.bootstrapping == nil
            }
            let isTokenClosed = simulation.included.contains {
                $0.withNode { $0.adminLog.state.isTokenOpen } == false
            }
            if deployment.needsDiscovery || isTokenClosed, newVoters >= token.policy?.quorum ?? .max
            {
                simulation.datastores.unreachable.insert(cluster)
            }
        }
        if simulation.machines.allSatisfy({
            $0.isExcluded && !$0.isUp || $0.disk.state.bootstrapping == nil
        }) {
            simulation.datastores.forgetHistory()
        }
    }

    private func rename(_ index: Int, to name: String) throws(DeploymentFailure) {
        if model.exits.values.contains(index) { model.mayNeedOperator = true }
        guard simulation.machines[index].settings.runsDatastore else {
            return simulation.changeSettings(of: index) { $0.hostname = name }
        }
        try technician.restart(index) { $0.settings.hostname = name }
    }
}
