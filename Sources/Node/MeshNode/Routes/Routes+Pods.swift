import Cryptography
import MeshBase
import NetAddress

/// Routes the pod traffic of a Kubernetes cluster on the mesh.
extension Routes {
    /// Returns the member's pod CIDRs that are routed through its tunnel without encapsulation.
    func podNetworks(of member: Member, _ machines: MachineDirectory) -> [IPPrefix] {
        guard !pods.local.routes.isEmpty, let claimed = member.facts.podNetworks,
            !claimed.isEmpty
        else { return [] }
        return pods.networks(claimed: claimed, at: member.addresses, mesh: machines.meshPrefixes)
    }

    /// The status of every pod CIDR that this machine must reach, sorted. Empty if it has no pods.
    func podStatus(_ machines: MachineDirectory) -> [PodStatus] {
        let local = pods.local
        guard !local.networks.isEmpty || local.plugin != nil else { return [] }
        var found = local.networks.prefix(local.plugin == nil ? .max : 1).map {
            PodStatus(
                network: $0, machine: machines.id, state: local.plugin.map { .managed($0) } ?? .own)
        }
        for (node, member) in machines.members where member.isPresent {
            found += podStates(of: node, member, machines).map {
                PodStatus(network: $0, machine: node, state: $1)
            }
        }
        return found.sorted { ($0.network, $0.machine) < ($1.network, $1.machine) }
    }

    private func podStates(of node: NodeID, _ member: Member, _ machines: MachineDirectory)
        -> [(IPPrefix, PodStatus.State)]
    {
        let (local, addresses) = (pods.local, member.addresses)
        let carried = podNetworks(of: member, machines)
        let claimed = member.facts.podNetworks ?? []
        let states: [(IPPrefix, PodStatus.State)] = (local.networks.isEmpty ? [] : claimed).map {
            ($0, carried.contains($0) ? .direct : podState(of: $0, at: addresses))
        }
        let unclaimed = local.routes.filter {
            addresses.contains($0.gateway) && !claimed.contains($0.network)
        }.map(\.network)
        guard let plugin = local.plugin else {
            // flannel keeps the route to a Node's previous podCIDR if it missed the Node's deletion,
            // as it does during a restore. No pod has such an address.
            let isServed = !claimed.isEmpty && claimed.allSatisfy(carried.contains)
            return states + (isServed ? [] : unclaimed.map { ($0, .unclaimed) })
        }
        // The plugin may not use the podCIDR, which then needs no route.
        let unrouted = states.filter { $0.1 == .missing }.map(\.0)
        let subnets = networks(through: node)
        let dropped =
            plugin.tunnel == nil && unclaimed.isEmpty
            ? unrouted : unclaimed.filter { block in !subnets.contains { $0.covers(block) } }
        return states.filter { $0.1 != .missing } + dropped.map { ($0, .unwrapped(plugin.name)) }
    }

    /// Returns the state of a pod CIDR that a member claims but that is not routed directly to it.
    private func podState(of network: IPPrefix, at addresses: [IPAddress]) -> PodStatus.State {
        if let route = pods.local.routes.first(where: { $0.network == network }) {
            return addresses.contains(route.gateway) ? .reserved : .elsewhere(route.gateway)
        }
        // Flannel's WireGuard backend uses one route for all machines' pods.
        let wrapping = outside.first {
            $0.block == network
                || $0.interface.hasPrefix("flannel") && $0.block.contains(network.address)
        }
        return wrapping.map { .wrapped(by: $0.interface) } ?? .missing
    }
}

/// A pod CIDR and how this machine routes to it.
package struct PodStatus: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        /// The pods are on this machine.
        case own
        /// Packets go through the tunnel without encapsulation.
        case direct
        /// Packets are encapsulated by a Kubernetes interface, such as flannel's VXLAN.
        case wrapped(by: String)
        /// This machine has no route to the pods.
        case missing
        /// The CIDR overlaps addresses that pods cannot use, such as the mesh's own.
        case reserved
        /// Kubernetes routes the CIDR via a different mesh address.
        case elsewhere(IPAddress)
        /// Kubernetes routes the CIDR to the machine, but the machine does not claim it.
        case unclaimed
        /// A plugin runs this machine's pod network.
        case managed(PodPlugin)
        /// A plugin sends the packets without encapsulation, and the mesh does not carry them.
        case unwrapped(PodPlugin.Name)
    }

    package var network: IPPrefix
    package var machine: NodeID
    package var state: State
}
