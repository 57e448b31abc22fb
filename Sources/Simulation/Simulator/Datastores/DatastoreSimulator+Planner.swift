import ClusterModel
import MeshBase

/// Reboots, and the pods of a simulation with ``SimulationOptions/hasPods``.
extension DatastoreSimulator {
    private static let downTime: Duration = .seconds(25)

    /// Runs `cluster reboot` on a machine, or cancels it.
    package func requestReboot(of index: Int, isWanted: Bool = true) {
        simulation.perform(on: index) { $0.cluster.requestReboot(isWanted: isWanted, &$0.context) }
    }

    /// How often the planner has rebooted a machine, and the state of its Node.
    package func ownMachine(_ index: Int) -> OwnMachine {
        simulation.datastores[id(of: index)].machine
    }

    package func isDrained(_ index: Int) -> Bool { simulation.datastores[id(of: index)].isDrained }

    package func blockDrain(of index: Int, _ isBlocked: Bool) {
        simulation.datastores[id(of: index)].isDrainBlocked = isBlocked
    }

    /// As an operator or another program does.
    package func setCordon(_ cordon: OwnMachine.Cordon, of index: Int) {
        simulation.datastores[id(of: index)].machine.cordon = cordon
    }

    func reboot(_ machine: SimulatedMachine, _ node: NodeID) {
        simulation.after(.milliseconds(500)) { [index = machine.index] world in
            world.datastores[node].machine.boot += 1
            guard world.machines[index].isUp else { return }
            let returns = !world.hosts.machinesThatFailToBoot.contains(index)
            world.shutDown(index, downTime: returns ? Self.downTime : nil)
        }
    }

    private func id(of index: Int) -> NodeID { machines[index].disk.identity.node }
}
