import MeshBase
import MeshNode
import NetAddress

/// Checks that no packet for the mesh or an accepted subnet appears on the underlay.
///
/// A host sends a packet to its default gateway unless the node has routed its destination to the
/// tunnel or made it unreachable. A stopped machine keeps what its node left behind.
struct LeakChecker {
    private struct Host {
        let identitySeed: UInt64
        /// The destinations that the machine has sent into the tunnel.
        var used: Set<IPPrefix> = []
        var lastProtected: ProtectedNetworks = ProtectedNetworks()
    }

    private var hosts: [Int: Host] = [:]

    mutating func check(_ simulation: Simulation, _ model: DeploymentModel)
        throws(DeploymentFailure)
    {
        for machine in simulation.machines {
            let seed = machine.disk.identitySeed
            var host = hosts[machine.index] ?? Host(identitySeed: seed)
            // A new disk is a new installation.
            if host.identitySeed != seed { host = Host(identitySeed: seed) }
            defer { hosts[machine.index] = host }
            var protected = host.lastProtected.remaining(
                under: LastingSettings(machine.settings, isInstalled: true))
            var routed: [IPPrefix] = []
            if let node = machine.node {
                protected = node.protectedNetworks()
                routed = node.routedSubnets
                host.lastProtected = protected
                host.used.formUnion(routed + [IPPrefix(host: node.ipv6)])
                machine.disk.subnetClaims = node.subnetClaims
            }
            host.used = host.used.filter { Self.belongsToMesh($0, on: machine, simulation, model) }
            let closed = protected.all + routed
            var destinations = host.used.sorted()
            if let ipv4 = machine.withNode({ $0.ipv4 }) {
                destinations.append(IPPrefix(host: ipv4))
            }
            guard let leak = destinations.first(where: { !closed.cover($0) }) else { continue }
            throw DeploymentFailure(
                .leak,
                "\(machine.name) sends packets for \(leak) to its gateway at \(simulation.now)")
        }
    }

    /// Whether no command has ended the route. It follows from the settings, and reads no node.
    private static func belongsToMesh(
        _ network: IPPrefix, on machine: SimulatedMachine, _ simulation: Simulation,
        _ model: DeploymentModel
    ) -> Bool {
        guard network.address.isIPv4 else { return true }
        guard machine.settings.acceptedNetworks.cover(network),
            !machine.settings.offeredNetworks.contains(network)
        else { return false }
        // A removal ends a router's claim, and the operator removes machines after a loss.
        let removals: [DeploymentEvent.Kind] = [.revoke, .withdraw, .forget]
        let mayLoseRouter =
            model.mayNeedOperator || simulation.diskLosses > 0 || !model.revoked.isEmpty
            || model.deployment.events.contains { removals.contains($0.kind) }
        let routers = model.deployment.machines.filter {
            $0.has(network == Deployment.branch ? .branchRouter : .subnetRouter)
        }
        return !routers.isEmpty && !mayLoseRouter
            && routers.allSatisfy {
                simulation.machines[$0.index].settings.offeredNetworks.contains(network)
            }
    }
}
