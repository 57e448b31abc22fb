import ClusterModel
import MeshBase
import NetAddress

/// Why `cluster remove` was rejected.
package enum ClusterRemoveError: Error, Hashable, Sendable {
    case blocked(Obstacle)
    /// No member or agent has that name.
    case unknown
    /// Several machines match the name.
    case ambiguous([String])
    /// The target is this machine, which must use `cluster leave`.
    case itself

    package var text: String {
        switch self {
        case .blocked(let obstacle): obstacle.text
        case .unknown: "no server or agent has that name"
        case .ambiguous(let names):
            "the name matches several machines: \(names.joined(separator: ", "))"
        case .itself: "a machine cannot remove itself"
        }
    }
}

/// A pending request to remove a machine from the datastore.
struct RemovalRequest: Hashable, Sendable {
    var identity: HostIdentity
    var nonce: [UInt8]
    var reason: Reason

    /// The raw values are for the log.
    enum Reason: String {
        case leaving = "that node requested to leave or rejoin"
        case command = "an operator ran `cluster remove`"
        case revoked = "that node was revoked"
        case forgotten = "an operator ran `forget`"
    }
}

extension AdmissionQueue {
    /// Handles a leave request. The tunnel has authenticated the sender.
    mutating func handleLeave(
        _ nonce: [UInt8], from peer: ClusterPeer, members: MemberView, _ roster: Roster,
        pending: HostCommand?, _ context: inout ClusterContext
    ) -> ClusterDropReason? {
        if completedRemovals.contains(.init(joiner: peer.id, nonces: [nonce])) {
            answer(peer.id, .left(nonce: nonce), &context)
            return nil
        }
        guard roster.obstacle(to: .grantLeave) == nil,
            let identity = members.mesh.identity(of: peer)
        else {
            return .unexpected
        }
        guard !members.isNameContested(of: peer) else { return .contestedName }
        if case .expel(let current, _, _) = pending, current.node == peer.id { return nil }
        pendingRemovals.removeAll { $0.identity.node == peer.id }
        guard pendingRemovals.count < AdmissionQueue.queueLimit else { return nil }
        pendingRemovals.append(
            RemovalRequest(
                identity: identity, nonce: nonce, reason: .leaving))
        return nil
    }

    /// Queues the removal of a dead member or agent, which frees a dead server's slot.
    ///
    /// - Parameter text: its datastore name, or its hostname if that is unique.
    /// - Returns: its datastore name, and `false` if the removal is already running.
    mutating func remove(
        machine text: String, members: MemberView, _ roster: Roster, pending: HostCommand?,
        random: inout SeededGenerator
    ) throws(ClusterRemoveError) -> (name: String, isQueued: Bool) {
        guard members.isReadyServer, let last = members.observed.last else {
            throw .blocked(.notServing)
        }
        let names = Set(last.members.map(\.name) + last.agents.map(\.name))
        let name = try resolve(text, among: names, renamed: members.renamedMachines)
        let member = last.members.first { $0.name == name }
        let currentName = members.renamedMachines[name] ?? name
        let owner = members.mesh.owners[name]
        let matchingMachines = members.mesh.peers.values.filter { peer in
            if let owner { return peer.id == owner }
            return members.mesh.datastoreName(of: peer) == currentName
                || peer.isAtAddress(member?.ipv4, of: name)
        }
        guard name != members.mesh.ownName,
            !matchingMachines.contains(where: { $0.id == members.mesh.configuration.node })
        else {
            throw .itself
        }
        if let obstacle = roster.obstacle(to: .remove(matchingMachines.map(\.id).sorted())) {
            throw .blocked(obstacle)
        }
        let peer = matchingMachines.min { $0.id < $1.id }
        let node = peer?.id ?? last.agents.first { $0.name == name }?.node ?? NodeID(.zero)
        // Unknown fields get placeholders that match no other machine.
        let identity = HostIdentity(
            name: name, node: node, ipv4: member?.ipv4 ?? peer?.ipv4 ?? .v4(0),
            ipv6: peer?.ipv6 ?? .v6(0, 0), dnsName: "")
        if case .expel(let current, _, _) = pending, current.name == name { return (name, false) }
        pendingRemovals.removeAll { $0.identity.name == name }
        let leaver = RemovalRequest(
            identity: identity, nonce: random.bytes(JoinMessage.nonceCount),
            reason: .command)
        pendingRemovals.insert(leaver, at: 0)
        return (name, true)
    }

    private func resolve(
        _ text: String, among names: Set<String>, renamed: [String: String]
    ) throws(ClusterRemoveError) -> String {
        guard !text.isEmpty else { throw .unknown }
        if names.contains(text) { return text }
        let matchingMachines = names.filter { listed in
            let name = renamed[listed] ?? listed
            return name.lastIndex(of: "-").map { name[..<$0] == text } ?? false
        }.sorted()
        guard let first = matchingMachines.first else { throw .unknown }
        guard matchingMachines.count == 1 else { throw .ambiguous(matchingMachines) }
        return first
    }
}
