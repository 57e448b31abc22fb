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

/// Routes Internet traffic through the exit node.
extension Routes {
    /// Rechecks the configured exit node.
    mutating func updateExit(_ machines: MachineDirectory, _ context: inout StepContext) {
        guard let name = machines.settings.exitNode else { return }
        exit.select(name, machines)
        exit.update(
            exitState(of: exit.machine, machines), label: exit.machine.map(machines.label) ?? name,
            fallback: machines.settings.exitFallback, &context)
    }

    private func exitState(of machine: NodeID?, _ machines: MachineDirectory) -> ExitState {
        guard let machine else { return .unknown }
        guard machine != machines.id else { return .itself }
        guard let member = machines.members[machine], member.isPresent else { return .unreached }
        guard let families = member.facts.offeredExit else {
            return member.facts.areKnown ? .notOffered : .unreached
        }
        guard machines.mayBeExit(machine) else { return .denied }
        return families.isEmpty ? .cutOff : .carrying(families)
    }

    /// Returns the prefixes routed via `member` as the exit node. Excludes the mesh's and the pods'
    /// ranges, so that it can neither spoof offline members nor receive their traffic. Also
    /// excludes this machine's own IPv6 networks; the packet filter protects the IPv4 ones.
    func exitPrefixes(through member: NodeID, _ machines: MachineDirectory) -> [IPPrefix] {
        guard exit.machine == member else { return [] }
        let own = outside.map(\.block).filter { !$0.address.isIPv4 }
        let others = machines.meshPrefixes + pods.routed + own
        return others.reduce(exit.state.families.blocks) { blocks, other in
            blocks.flatMap { $0.without(other) }
        }
    }

    func internetPath(_ machines: MachineDirectory) -> InternetPath {
        guard machines.settings.exitNode != nil else { return .direct }
        var families = exit.state.families
        guard !families.isEmpty, let member = exit.machine.flatMap({ machines.members[$0] }) else {
            return exit.blocks(machines.settings.exitFallback) ? .nowhere : .direct
        }
        // Without a mesh IPv4 address, the exit node would reject the packets' source address.
        if machines.ipv4 == nil { families.remove(.ipv4) }
        return .mesh(families, exit: member.addresses.reversed())
    }

    func exitStatus(_ machines: MachineDirectory) -> ExitStatus? {
        machines.settings.exitNode.map { name in
            ExitStatus(
                name: exit.machine.flatMap { machines.hostnames[$0] } ?? name,
                machine: exit.machine, state: exit.state,
                fallback: machines.settings.exitFallback, isBypassed: exit.bypassEnd != nil,
                remedy: exit.state.families.isEmpty ? exitRemedy(machines) : Remedy())
        }
    }

    private func exitRemedy(_ machines: MachineDirectory) -> Remedy {
        let names = machines.hostnames
        var remedy = Remedy()
        if let id = exit.machine {
            remedy = exit.state.diagnostic(Remedy.Machine(id, name: names[id] ?? id.short)).remedy
        }
        let usable = machines.presentMembers.first { !exitState(of: $0, machines).families.isEmpty }
        if let usable, let name = names[usable] {
            // The hostname may also be that of the machine's previous installation.
            let isAmbiguous =
                name == machines.settings.exitNode
                || machines.members.contains { $0 != usable && $1.record?.hostname == name }
            remedy = remedy.or(
                .run(.set(.exitNode(isAmbiguous ? "\(usable)" : name)), on: .thisMachine),
                "if you trust the exit node \(name)")
        }
        if let id = exit.machine, exit.state == .unreached, let name = machines.settings.exitNode,
            let successor = machines.presentMembers.first(where: {
                machines.members[$0]?.record?.hostname == name
            })
        {
            let former = Remedy.Machine(id, name: "\(id)")
            remedy = remedy.or(
                .run(.forget(former, replacement: successor), on: .admin),
                "if you have reinstalled \(name), and all its clients should follow")
        }
        return remedy.or(.run(.set(.exitNode("off")), on: .thisMachine), "if you need no exit node")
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
    /// Empty while the exit node carries traffic.
    package var remedy: Remedy
}
