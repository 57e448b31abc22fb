import AdminLog
import Bootstrap
import ClusterModel
import Cryptography
import MeshBase
import MeshNode
import NetAddress
import RecoveryPlanning

/// Carries out the steps of remedies, as the commands and the configuration files would.
extension Technician {
    func act(on advice: Advice) throws(DeploymentFailure) {
        simulation.tell("the operator acts on \(advice)")
        run.remedies.append(advice.action)
        let restores = simulation.datastores.losses
        do throws(DeploymentFailure) {
            try carryOut(advice.action, on: advice.machine)
        } catch {
            guard error.invariant == .command else { throw error }
            throw DeploymentFailure(.remedy, "\"\(advice)\" is refused: \(error.text)")
        }
        if restores != simulation.datastores.losses, advice.action.loss == nil {
            throw DeploymentFailure(.remedy, "\"\(advice)\" loses data without a warning")
        }
    }

    private func carryOut(_ action: Remedy.Action, on index: Int) throws(DeploymentFailure) {
        switch action {
        case .wait, .manual, .shell, .changeMesh: break
        case .restartNode: try restart(index) { _ in }
        case .start, .addMachines: run.startLateMachines()
        case .admitPending:
            let nodes = ownPendingNodes(on: index)
            try run.commands.administer(on: index) { try $0.admit(nodes) }
        case .run(let command, _): try enter(command, on: index)
        case .configure(let option, _): try restart(index) { _ in set(option, on: index) }
        case .useToken(let kind, _): try use(kind, on: index)
        case .restartDatastore(let machines):
            for server in machines.compactMap({ self.index(of: $0.id) }) {
                simulation.hosts.stopDatastore(of: simulation.machines[server], reason: "restarted")
                try run.advance(seconds: 10)
            }
        case .addToAccessPolicy:
            if let access = model.deployment.access { try run.commands.apply(access) }
        case .alignBootstrapPolicy(let rivals):
            for machine in [index] + rivals.compactMap({ self.index(of: $0.id) })
            where simulation.machines[machine].token.policy != run.token.policy {
                try restart(machine) { $0.token = run.token }
            }
        case .startOver: try startOver()
        }
    }

    private func enter(_ command: Remedy.Command, on index: Int) throws(DeploymentFailure) {
        func order(_ order: OperatorCommand) throws(DeploymentFailure) {
            try run.commands.require(on: index) { try $0.cluster.execute(order, &$0.context) }
        }
        switch command {
        case .doctor, .clusterRestoreSnapshot, .local, .admin: break
        case .reload: try run.commands.require(on: index) { $0.cluster.retry(&$0.context) }
        case .set(let option) where command.needsRestart:
            try restart(index) { _ in set(option, on: index) }
        case .set(let option):
            if case .hostname = option, simulation.machines[index].settings.runsDatastore {
                throw DeploymentFailure(.command, "the hostname of n\(index) needs a restart")
            }
            set(option, on: index)
        case .admit(let node): try run.commands.administer { try $0.admit([node]) }
        case .forget(let machine, let replacement):
            try run.commands.forget(
                try member(named: machine.name, on: index), replacement: replacement)
        case .clusterInit: try order(.found)
        case .clusterTakeover: try order(.takeOver)
        case .clusterAppoint: try run.commands.perform(.appoint, on: index)
        case .clusterRebuild: try run.commands.rebuild(on: index)
        case .clusterReset(let evenIfReady, let founder):
            if let founder { try requireUnique(founder, on: index) }
            try run.commands.perform(
                .reset(founder: founder?.id, evenIfReady: evenIfReady), on: index)
        case .clusterKeep(let history): try run.commands.keep(history, on: index)
        case .clusterRejoin:
            if !simulation.datastores.hasWantedHistory(id(of: index)) {
                simulation.datastores.histories.name(copyOn: id(of: index))
            }
            try run.commands.require(on: index) { try $0.rejoinCluster() }
            model.retired.remove(index)
        case .clusterRemove(let name):
            try run.commands.require(on: index) { _ = try $0.cluster.remove(name, &$0.context) }
        case .clusterRestore(let lost):
            try run.commands.restoreInPlace(on: index, without: lost.map(\.name))
        case .clusterMove(let from, let to):
            let moves = zip(from, to).map { (from: $0.name, to: $1.name) }
            try run.commands.require(on: index) {
                try $0.cluster.moveServers(moves, $0.machines, &$0.context)
            }
        }
    }

    /// The pending nodes that run on the operator's machines.
    func ownPendingNodes(on member: Int) -> Set<NodeID> {
        let pending = simulation.node(of: member)?.trustReport.pending ?? []
        return Set(pending.map(\.id).filter { index(of: $0) != nil })
    }

    private func requireUnique(_ machine: Remedy.Machine, on index: Int) throws(DeploymentFailure) {
        guard simulation.node(of: index)?.isHostnameShared(machine.name) == true else { return }
        throw DeploymentFailure(.command, "several members match \(machine.name)")
    }

    private func member(named name: String, on index: Int) throws(DeploymentFailure) -> NodeID {
        guard let node = simulation.node(of: index)?.machines.member(named: name) else {
            throw DeploymentFailure(.command, "no member is named \(name)")
        }
        return node
    }

    /// The member whose address the operator would add to the `peer` option.
    var newHub: Int? {
        model.present.contains { $0.has(.hub) } || !deployment.needsHub
            ? nil : model.present.first(where: deployment.mayBeHub)?.index
    }

    /// The operator keeps the `peer` option the same on all machines.
    private func addHub(_ hub: Int) {
        model.set(.hub, to: true, on: hub)
        for planned in deployment.machines where planned.index != hub {
            let machine = simulation.machines[planned.index]
            machine.peers?.append(simulation.machines[hub].address)
            simulation.step(machine, .candidates(machine.peers ?? []))
        }
    }

    func changeSettings(of index: Int, _ change: (inout NodeSettings) -> Void) {
        simulation.changeSettings(of: index, change)
        let settings = simulation.machines[index].settings
        model.set(.metered, to: settings.isMetered, on: index)
        model.set(.noRelay, to: settings.relay == .off, on: index)
    }

    private func set(_ option: Remedy.Option, on index: Int) {
        changeSettings(of: index) {
            switch option {
            case .cluster(let choice):
                // The operator fills in the placeholder of a node that has lost its ledger.
                $0.clusterKind = ["etcd", "DATASTORE"].contains(choice) ? .etcd : .none
            case .automaticRole: $0.clusterRole = .auto
            case .hostname(let name): $0.hostname = name
            case .exitNode(let name): $0.exitNode = name == "off" ? nil : name
            case .address(let address): $0.fixedIPv4 = IPAddress(address)
            case .defaultRelay: $0.relay = .unlimited
            case .notMetered: $0.isMetered = false
            case .additionalPeer: break
            }
        }
        if case .additionalPeer = option, let newHub { addHub(newHub) }
        let settings = simulation.machines[index].settings
        if settings.runsDatastore, let planned = model.deployment.machine(index) {
            model.deployment.change(planned) { $0.role = settings.clusterRole }
        }
        if case .exitNode(let name) = option {
            run.traffic.excuseFlows(of: index)
            model.exits[index] = self.index(of: try? member(named: name, on: index))
        }
    }

    private func use(_ kind: Remedy.Token, on index: Int) throws(DeploymentFailure) {
        let machine = simulation.machines[index]
        switch kind {
        case .original: machine.token = run.token
        case .voter(let node):
            machine.token =
                (try? run.token.granting(voter: node, rootKey: run.adminKey)) ?? run.token
        case .newInvitation: try run.invite([index], sponsor: run.commands.adminMachine)
        }
        try restart(index) { $0.certificateSerial += 1 }
    }

    /// Stops a node, changes its machine, and starts the node again unless the machine is off.
    func restart(_ index: Int, _ change: (SimulatedMachine) -> Void) throws(DeploymentFailure) {
        let machine = simulation.machines[index]
        guard machine.isUp else { return change(machine) }
        run.traffic.excuseFlows(of: index)
        simulation.shutDown(index)
        change(machine)
        try run.advance(seconds: 1)
        simulation.start(machine)
    }

    /// Ends this run. A new token would hide any dead end, so it counts only if the present token
    /// cannot give a cluster.
    private func startOver() throws(DeploymentFailure) {
        let isTooLarge =
            model.present.count { !$0.has(.ephemeral) } < simulation.machines[
                deployment.firstMachine
            ].token.policy?
            .quorum ?? 0
        let hasRivals = model.present.contains {
            simulation.status(of: $0.index)?.bootstrapping.policyRivals.isEmpty == false
        }
        if simulation.datastores.lost.isSuperset(of: simulation.datastores.released),
            isTooLarge || hasRivals || simulation.diskLosses > 0
        {
            run.replacement = model.deployment.changing {
                $0.token = .counted
                $0.events = []
                $0.options.subtract(Deployment.Option.bootFaults)
                for position in $0.machines.indices {
                    $0.machines[position].traits.subtract([
                        .invited, .growthToken, .otherPolicy, .late, .added,
                    ])
                }
            }
        }
        throw DeploymentFailure(.remedy, "the advice is to start over")
    }
}
