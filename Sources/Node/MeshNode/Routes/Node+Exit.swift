import MeshBase
import NetAddress

/// Where packets of this machine go that no more specific route covers.
package enum InternetPath: Hashable, Sendable {
    /// As its own default routes say.
    case direct
    case nowhere
    /// Into the mesh, in these families, and nowhere in others. The addresses are those of the member
    /// that carries them, which answers names, too.
    case mesh(InternetFamilies, exit: [IPAddress])
}

/// The exit node, as the whole node sees it.
extension Node {
    /// Looks anew at the member that this machine's operator named, if that is due.
    mutating func runExitTimer() {
        guard let due = routes.exit.deadline, due <= context.now.boot,
            let name = routes.exit.name
        else { return }
        let machine = routes.exit.machine ?? member(named: name)
        let label = machine.map(membership.label) ?? name
        routes.exit.update(machine, exitState(of: machine), label: label, &context)
    }

    private func exitState(of machine: NodeID?) -> ExitState {
        guard let machine else { return .unknown }
        guard machine != id else { return .itself }
        guard let member = members[machine], member.isPresent else { return .unreached }
        guard let families = member.facts.offeredExit else {
            return member.facts.release == .unnumbered ? .outdated : .notOffered
        }
        return families.isEmpty ? .cutOff : .carrying(families)
    }

    /// What a member carries as this machine's exit node. The addresses of the mesh and of pods on it are
    /// left out, so that it cannot speak for members that are away, and gets nothing that is for them.
    /// So are this machine's own IPv6 networks; the packet filter guards those of IPv4.
    func exitBlocks(through member: NodeID) -> [IPPrefix] {
        guard routes.exit.machine == member else { return [] }
        let own = routes.outside.map(\.block).filter { !$0.address.isIPv4 }
        let others = meshBlocks + routes.pods.routed + own
        return others.reduce(routes.exit.state.families.blocks) { blocks, other in
            blocks.flatMap { $0.without(other) }
        }
    }

    package var internetPath: InternetPath {
        guard routes.exit.name != nil else { return .direct }
        var families = routes.exit.state.families
        guard !families.isEmpty, let exit = routes.exit.machine.flatMap({ members[$0] }) else {
            return routes.exit.blocks ? .nowhere : .direct
        }
        // Without an address of the mesh packets would leave with another one, and be refused there.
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
        routes.exit.name.map { name in
            ExitStatus(
                name: routes.exit.machine.flatMap { hostnames[$0] } ?? name,
                machine: routes.exit.machine, state: routes.exit.state,
                fallback: routes.exit.fallback, isBypassed: routes.exit.bypassEnd != nil)
        }
    }
}

/// The member that this machine's operator named as its exit node.
package struct ExitStatus: Hashable, Sendable {
    package var name: String
    /// `nil` before it was found.
    package var machine: NodeID?
    package var state: ExitState
    package var fallback: ExitFallback
    /// Whether the operator has lifted the block for a while.
    package var isBypassed: Bool
}
