import Cryptography
import MeshBase
import NetAddress

/// Pods of a Kubernetes cluster on the mesh, as the whole node sees them.
extension Node {
    /// What Kubernetes has set up here changed.
    mutating func podsChanged(_ local: LocalPods) {
        guard local != routes.pods.local else { return }
        routes.pods.update(local)
        publishNetworks()
        context.act(.forwardingChanged)
    }

    /// A member says something else of its pods; `nil` while its release knows no routes to any.
    mutating func podClaimsChanged(from former: [IPPrefix]?, to claimed: [IPPrefix]?) {
        guard former != claimed else { return }
        context.act(.forwardingChanged)
        // Whoever founds or admits wants to know who can have such routes.
        if former == nil || claimed == nil { context.emit(.machinesChanged) }
    }

    /// Says once that a machine cannot join the cluster before it is updated. The machine itself
    /// cannot say it.
    mutating func tellOutdated(_ joiner: NodeID) {
        guard routes.pods.outdated.insert(joiner).inserted else { return }
        context.log(
            .warning,
            "\(membership.label(of: joiner)) cannot join the cluster: its release of "
                + "edgevpn-swift does not support pod routes; upgrade that node")
    }

    /// The networks of a member's pods whose packets go to it as they are, and come from it.
    func podNetworks(of member: Member) -> [IPPrefix] {
        guard !routes.pods.local.routes.isEmpty, let claimed = member.facts.podNetworks,
            !claimed.isEmpty
        else { return [] }
        return routes.pods.networks(
            claimed: claimed, at: [member.ipv4, member.certificate.ipv6].compactMap { $0 },
            mesh: meshBlocks)
    }

    /// Every network of pods that this machine has to reach, and how it does, sorted; empty on a
    /// machine without pods.
    var podStatus: [PodStatus] {
        let local = routes.pods.local
        guard !local.networks.isEmpty else { return [] }
        var found = local.networks.map { PodStatus(network: $0, machine: id, state: .own) }
        for node in members.keys.sorted() {
            guard let member = members[node], member.isPresent else { continue }
            let carried = podNetworks(of: member)
            let addresses = [member.ipv4, member.certificate.ipv6]
            for network in member.facts.podNetworks ?? [] {
                let state: PodStatus.State =
                    carried.contains(network) ? .direct : podState(of: network, at: addresses)
                found.append(PodStatus(network: network, machine: node, state: state))
            }
            for route in local.routes
            where addresses.contains(route.gateway)
                && member.facts.podNetworks?.contains(route.network) != true
            {
                found.append(
                    PodStatus(
                        network: route.network, machine: node,
                        state: .unclaimed(isOld: member.facts.podNetworks == nil)))
            }
        }
        return found.sorted { ($0.network, $0.machine) < ($1.network, $1.machine) }
    }

    /// What this machine does with packets for pods that a member claims and that do not go to it
    /// as they are.
    private func podState(
        of network: IPPrefix, at addresses: [IPAddress?]
    ) -> PodStatus.State {
        if let route = routes.pods.local.routes.first(where: { $0.network == network }) {
            return addresses.contains(route.gateway) ? .reserved : .elsewhere(route.gateway)
        }
        // Flannel's WireGuard has one route for the pods of all machines.
        let wrapping = routes.outside.first {
            $0.block == network
                || $0.interface.hasPrefix("flannel") && $0.block.contains(network.address)
        }
        return wrapping.map { .wrapped(by: $0.interface) } ?? .missing
    }
}

/// A network of pods, and what becomes of packets from this machine to it.
package struct PodStatus: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        /// The pods are on this machine.
        case own
        /// They go through the tunnel as they are.
        case direct
        /// Kubernetes has a device for them, such as flannel's VXLAN.
        case wrapped(by: String)
        /// This machine has no route to them.
        case missing
        /// They have addresses that no pod can have, such as the mesh's own.
        case reserved
        /// Kubernetes sends them to another address of the mesh.
        case elsewhere(IPAddress)
        /// Kubernetes sends them to the machine, and that does not say that they are its pods.
        case unclaimed(isOld: Bool)
    }

    package var network: IPPrefix
    package var machine: NodeID
    package var state: State
}
