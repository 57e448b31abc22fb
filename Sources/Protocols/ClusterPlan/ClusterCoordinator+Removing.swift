import MeshBase
import NetAddress

/// Why `cluster remove` was rejected.
package enum ClusterRemoveError: Error, Hashable, Sendable {
    /// Only a healthy voting member can change the membership.
    case notServing
    /// No member or agent has that name.
    case unknown
    /// Several machines match the name.
    case ambiguous([String])
    /// The target is this machine, which must use `cluster leave`.
    case itself
    /// The target is still reachable in the mesh.
    case alive(String)

    package var text: String {
        switch self {
        case .notServing: "this machine is not a server, or its datastore has no quorum"
        case .unknown: "no server or agent has that name"
        case .ambiguous(let names):
            "the name matches several machines: \(names.joined(separator: ", "))"
        case .itself: "a machine cannot remove itself"
        case .alive(let name): "\(name) is still reachable"
        }
    }
}

/// Removing a machine that can no longer leave by itself, which frees a dead server's slot.
extension ClusterCoordinator {
    /// Starts to remove a dead member or agent from the datastore.
    ///
    /// - Parameter text: its datastore name, or its hostname if that is unique.
    /// - Returns: its datastore name.
    package mutating func remove(
        machine text: String, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) throws(ClusterRemoveError) -> String {
        guard isReadyServer, let last = observed.last else { throw .notServing }
        let names = Set(last.members.map(\.name) + last.agents.map(\.name))
        let name = try resolve(text, among: names)
        let member = last.members.first { $0.name == name }
        let currentName = renamedMachines[name] ?? name
        let matchingMachines = peers.values.filter { peer in
            datastoreName(of: peer) == currentName || peer.isAtAddress(member?.ipv4, of: name)
        }
        guard name != ownName, !matchingMachines.contains(where: { $0.id == configuration.node })
        else {
            throw .itself
        }
        let isAlive = matchingMachines.contains {
            mayBeAlive($0, gracePeriod: ClusterTiming.discoveryPeriod, at: now.boot)
        }
        guard !isAlive else { throw .alive(name) }
        let peer = matchingMachines.min { $0.id < $1.id }
        let node = peer?.id ?? last.agents.first { $0.name == name }?.node ?? NodeID(.zero)
        // Unknown fields get placeholders that match no other machine.
        let identity = HostIdentity(
            name: name, node: node, ipv4: member?.ipv4 ?? peer?.ipv4 ?? .v4(0),
            ipv6: peer?.ipv6 ?? .v6(0, 0), dnsName: "")
        if case .expel(let current, _, _) = pending?.command, current.name == name { return name }
        admissions.pendingRemovals.removeAll { $0.identity.name == name }
        let leaver = RemovalRequest(
            identity: identity, nonce: random.bytes(JoinMessage.nonceCount),
            reason: "an operator ran `cluster remove`")
        admissions.pendingRemovals.insert(leaver, at: 0)
        step(at: now, random: &random, into: &actions)
        return name
    }

    private func resolve(
        _ text: String, among names: Set<String>
    ) throws(ClusterRemoveError) -> String {
        // A member that never started has no name.
        guard !text.isEmpty else { throw .unknown }
        if names.contains(text) { return text }
        let renamed = renamedMachines
        let matchingMachines = names.filter { listed in
            let name = renamed[listed] ?? listed
            return name.lastIndex(of: "-").map { name[..<$0] == text } ?? false
        }.sorted()
        guard let first = matchingMachines.first else { throw .unknown }
        guard matchingMachines.count == 1 else { throw .ambiguous(matchingMachines) }
        return first
    }
}
