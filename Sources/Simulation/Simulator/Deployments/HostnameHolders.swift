import AdminLog
import MeshBase
import MeshNode

/// The invariant that a name never changes its machine without a command or a reinstallation.
struct HostnameHolders {
    private struct Holder {
        let machine: Int
        let node: NodeID
    }

    /// The last known holder of each hostname that it has established.
    private var holders: [String: Holder] = [:]

    mutating func check(_ simulation: Simulation) throws(DeploymentFailure) {
        let running = simulation.included.filter(\.isUp)
        for machine in running {
            guard let node = machine.id, holders[machine.settings.hostname]?.node != node,
                machine.withNode({ $0.machines.facts(of: node).hasEstablishedHostname }) == true,
                !isKept(machine.settings.hostname, simulation)
            else { continue }
            holders[machine.settings.hostname] = Holder(machine: machine.index, node: node)
        }
        for namesake in running {
            let name = namesake.settings.hostname
            guard let holder = holders[name], holder.machine != namesake.index,
                isKept(name, simulation), let intruder = namesake.id
            else { continue }
            for observer in running
            where observer.withNode({ resolves(name, to: intruder, despite: holder, on: $0) })
                == true
            {
                throw DeploymentFailure(
                    .dns,
                    "on \(observer.name), \(name) has moved from n\(holder.machine) to \(namesake.name)"
                )
            }
        }
    }

    /// Whether the holder has been neither renamed nor reinstalled.
    private func isKept(_ name: String, _ simulation: Simulation) -> Bool {
        guard let holder = holders[name] else { return false }
        let machine = simulation.machines[holder.machine]
        return machine.settings.hostname == name
            && (machine.id ?? machine.disk.identity.node) == holder.node
    }

    /// A node is excused while it lacks the holder's entries, and after `forget` or `revoke`.
    private func resolves(
        _ name: String, to intruder: NodeID, despite holder: Holder, on node: Node
    )
        -> Bool
    {
        guard let member = node.members[holder.node], member.record?.hostname == name,
            member.facts.hasEstablishedHostname, node.adminLog.state.forgotten[holder.node] == nil
        else { return false }
        return node.hostnames[intruder] == name
    }
}
