import ClusterModel
import MeshBase

/// Gives a free server slot to a machine with `role: server`, or else to the best-placed machine that
/// is waiting to join. Machines at one site rate the same, so none of them waits for another.
extension AdmissionQueue {
    /// How long a slot is held for a better machine: several of its retries.
    private static let holdLimit: Duration = .seconds(20)

    /// Returns the next request to serve, and postpones those that must yield to another machine.
    ///
    /// - Parameter extraServer: a machine that may join although all slots are in use.
    mutating func dequeueAdmission(
        members: MemberView, extraServer: NodeID?, _ context: inout ClusterContext
    ) -> Admission? {
        while !queue.isEmpty {
            var admission = queue.removeFirst()
            let joiner = admission.joiner.node
            if joiner == extraServer {
                admission.serverLimit += 1
                return admission
            }
            guard admission.preference == .auto,
                mustYield(joiner, members: members, at: context.now.boot)
            else {
                return admission
            }
            answer(joiner, .wait(nonce: admission.nonce, .anotherJoining), &context)
        }
        return nil
    }

    private mutating func mustYield(_ joiner: NodeID, members: MemberView, at now: BootInstant)
        -> Bool
    {
        let (mesh, listed) = (members.mesh, members.knownMembers)
        // The last probe may predate a grant.
        let granted = grants.filter { $0.parts.first?.role == .server }.map(\.joiner)
        let servers = Set(listed.compactMap(members.machine) + granted).sorted()
        let freeSlots = mesh.wantedServers - max(listed.count, servers.count)
        guard freeSlots > 0 else {
            slotHeldSince = nil
            return false
        }
        guard !servers.contains(joiner) else { return false }
        let map = mesh.siteMap
        let waiting = map.facts.filter { id, _ in
            let obstacle = mesh.joinStatuses[id]?.obstacle ?? .none
            return !servers.contains(id)
                && mesh.peers[id].map { $0.isPresent && $0.mayServe } == true
                && [.none, .becomesServer, .postponed, .noPlace].contains(obstacle)
                && (mesh.roleFacts[id]?.cluster != members.shownCluster
                    || obstacle == .becomesServer)
        }
        let cost = map.cost(of: servers + [joiner])
        let hasRival =
            map.facts[joiner] != nil
            && waiting.contains { id, fact in
                fact.acceptsServerRole && !fact.isUnsuitable && map.sites[id] != map.sites[joiner]
                    && map.cost(of: servers + [id]) < cost
            }
        guard hasRival || waiting.values.count(where: { $0.preference == .server }) >= freeSlots
        else { return false }
        // Servers join one at a time, so the rival's time starts when the previous join ends.
        let isJoining = listed.count(where: \.isVoter) < servers.count
        let since = isJoining ? now : slotHeldSince ?? now
        slotHeldSince = since
        return now - since < Self.holdLimit
    }
}
