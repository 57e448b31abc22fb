import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// Networks behind machines, as the whole node sees them.
extension Node {
    /// The networks that this machine reaches through members now, sorted.
    package var carriedNetworks: [IPPrefix] { routes.carriers.keys.sorted() }

    /// Says which networks this machine offers now, which it takes, and whether it is an exit node.
    mutating func publishNetworks() {
        var facts = records.facts
        facts.offeredNetworks = routes.advertised
        facts.mappedNetworks = configuration.mappedNetworks
        facts.acceptedNetworks = routes.accepted
        facts.podNetworks = routes.pods.local.networks
        facts.networkResolvers = configuration.networkResolvers
        facts.offeredExit =
            configuration.offersExit ? routes.internet.intersection(routes.forwardable) : nil
        guard facts != records.facts else { return }
        records.updateFacts(&context) { $0 = facts }
    }

    /// Decides anew who carries which network, if that is due.
    mutating func runRouteTimer() {
        guard let due = routes.deadline, due <= context.now.boot else { return }
        var offers: [IPPrefix: [RouteCandidate]] = [:]
        for (node, member) in members {
            let networks = member.facts.offeredNetworks.filter(routes.accepts)
            guard !networks.isEmpty else { continue }
            let candidate = routeCandidate(node, member)
            for network in networks { offers[network, default: []] += candidate }
        }
        let membership = membership
        routes.update(offers, routeRules, name: { membership.label(of: $0) }, &context)
        routes.updateResolvers(offeredResolvers, &context)
    }

    /// The machine as one that may carry networks; none when it is not there.
    private func routeCandidate(_ node: NodeID, _ member: Member) -> [RouteCandidate] {
        guard member.isPresent else { return [] }
        let path = reachability.paths.selectedView(of: node, at: context.now.boot)
        return [
            RouteCandidate(
                node, isSound: member.state == .alive && path?.state != .broken,
                isDirect: path?.address.isDirect ?? false, roundTrip: path?.roundTrip)
        ]
    }

    /// The blocks of the mesh's own addresses.
    var meshBlocks: [IPPrefix] {
        [ipv4Plan, MeshAddressing.prefix(meshID: configuration.token.meshID)]
    }

    private var routeRules: RouteRules {
        RouteRules(
            outside: routes.outside, mesh: meshBlocks, pods: routes.pods.routed,
            endpoints: members.keys.sorted().compactMap { node in
                guard let member = members[node], member.isPresent, let address = member.endpoint,
                    !address.isRelayed
                else { return nil }
                return (reachability.paths.remote(of: address).ip.unmapped, node)
            })
    }

    /// Every network behind a machine of the mesh, sorted.
    var routeStatus: [RouteStatus] {
        var machines = Dictionary(uniqueKeysWithValues: routes.offered.map { ($0, [id]) })
        var dead: [IPPrefix: [NodeID]] = [:]
        for node in members.keys.sorted() {
            guard let member = members[node] else { continue }
            for network in member.facts.offeredNetworks {
                if member.isPresent {
                    machines[network, default: []].append(node)
                } else if member.state == .dead, routes.accepts(network) {
                    dead[network, default: []].append(node)
                }
            }
        }
        machines.merge(dead) { present, _ in present }
        return machines.sorted { $0.key < $1.key }.map { network, machines in
            RouteStatus(
                network: network, lan: lan(of: network), offeredBy: machines,
                acceptedBy: machinesAccepting(network),
                resolvers: resolvers(of: network), state: routeState(of: network))
        }
    }

    private func machinesAccepting(_ network: IPPrefix) -> [NodeID] {
        members.filter { $0.value.isPresent && $0.value.facts.acceptedNetworks.cover(network) }
            .keys.sorted()
    }

    private func routeState(of network: IPPrefix) -> RouteStatus.State {
        if routes.offered.contains(network) {
            return routes.advertised.contains(network) ? .offeredHere : .detached
        }
        if let carrier = routes.carriers[network] { return .carried(by: carrier.machine) }
        if let refusal = routes.refusals[network] {
            let names = hostnames
            return .refused(refusal.text { names[$0] ?? $0.short })
        }
        return routes.accepts(network) ? .unreached : .notAccepted
    }
}

/// A network behind machines of the mesh.
package struct RouteStatus: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        /// This machine offers it itself.
        case offeredHere
        /// This machine would offer it, but has lost its route there or cannot forward.
        case detached
        case carried(by: NodeID)
        /// It is accepted, and nobody carries it yet.
        case unreached
        /// It is accepted and cannot be taken, with the reason.
        case refused(String)
        case notAccepted
    }

    package var network: IPPrefix
    /// The real LAN, if ``network`` is another prefix that it is advertised under.
    package var lan: IPPrefix?
    /// Those that are there, this machine first; those that died where nobody else offers it.
    package var offeredBy: [NodeID]
    /// The other machines that are there and take it, if they can.
    package var acceptedBy: [NodeID]
    /// The name servers on it, with the names that they know.
    package var resolvers: [NetworkResolver]
    package var state: State
}
