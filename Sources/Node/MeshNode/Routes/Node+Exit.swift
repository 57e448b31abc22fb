import MeshBase
import NetAddress

/// Where this machine sends packets that no more specific route covers.
package enum InternetPath: Codable, Hashable, Sendable {
    /// Through its own default routes.
    case direct
    case nowhere
    /// Through the exit node for these families; other families are dropped. The addresses are the
    /// exit node's, which also serves DNS.
    case mesh(InternetFamilies, exit: [IPAddress])
}

/// Connects the exit node selection to the node's other components.
extension Node {
    /// Rechecks the configured exit node, if that is due.
    mutating func runExitTimer() {
        guard let due = routes.exit.deadline, due <= context.now.boot,
            let name = settings.exitNode
        else { return }
        let machine = routes.exit.machine ?? member(named: name)
        let label = machine.map(membership.label) ?? name
        routes.exit.update(
            machine, exitState(of: machine), label: label, fallback: settings.exitFallback, &context
        )
    }

    private func exitState(of machine: NodeID?) -> ExitState {
        guard let machine else { return .unknown }
        guard machine != id else { return .itself }
        guard let member = members[machine], member.isPresent else { return .unreached }
        guard let families = member.facts.offeredExit else {
            return member.facts.release == .unnumbered ? .outdated : .notOffered
        }
        guard mayBeExit(machine) else { return .denied }
        return families.isEmpty ? .cutOff : .carrying(families)
    }

    /// Returns the prefixes routed via `member` as the exit node. Excludes the mesh's and the pods'
    /// ranges, so that it can neither spoof offline members nor receive their traffic. Also
    /// excludes this machine's own IPv6 networks; the packet filter protects the IPv4 ones.
    func exitPrefixes(through member: NodeID) -> [IPPrefix] {
        guard routes.exit.machine == member else { return [] }
        let own = routes.outside.map(\.block).filter { !$0.address.isIPv4 }
        let others = meshPrefixes + routes.pods.routed + own
        return others.reduce(routes.exit.state.families.blocks) { blocks, other in
            blocks.flatMap { $0.without(other) }
        }
    }

    package var internetPath: InternetPath {
        guard settings.exitNode != nil else { return .direct }
        var families = routes.exit.state.families
        guard !families.isEmpty, let exit = routes.exit.machine.flatMap({ members[$0] }) else {
            return routes.exit.blocks(settings.exitFallback) ? .nowhere : .direct
        }
        // Without a mesh IPv4 address, the exit node would reject the packets' source address.
        if ipv4 == nil { families.remove(.ipv4) }
        return .mesh(families, exit: [exit.certificate.ipv6] + [exit.ipv4].compactMap { $0 })
    }

    /// Lets traffic leave directly while the exit node is unreachable, for example to sign in to a
    /// captive portal. Returns `false`, and changes nothing, unless traffic is being blocked.
    package mutating func bypassExit(
        for duration: Duration, at now: Now, into actions: inout [NodeAction]
    ) -> Bool {
        guard internetPath == .nowhere || routes.exit.bypassEnd != nil else { return false }
        step(at: now, into: &actions) { $0.routes.exit.bypass(for: duration, &$0.context) }
        return true
    }

    var exitStatus: ExitStatus? {
        settings.exitNode.map { name in
            ExitStatus(
                name: routes.exit.machine.flatMap { hostnames[$0] } ?? name,
                machine: routes.exit.machine, state: routes.exit.state,
                fallback: settings.exitFallback, isBypassed: routes.exit.bypassEnd != nil)
        }
    }
}

/// The status of the exit node that this machine is configured to use.
package struct ExitStatus: Hashable, Sendable {
    package var name: String
    /// `nil` until the name is resolved.
    package var machine: NodeID?
    package var state: ExitState
    package var fallback: ExitFallback
    /// Whether the operator has temporarily lifted the kill switch.
    package var isBypassed: Bool
}
