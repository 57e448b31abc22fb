import MeshBase
import NetAddress

/// Which member list this node uses, and how recent that list is.
extension ClusterCoordinator {
    enum MemberSource {
        /// A working datastore returned the list, here or on a server that is alive.
        case current
        /// The list was current earlier in this run.
        case thisRun
        /// This machine, or a server that is alive, saw the list before its last start.
        case earlierRun
        /// Only absent machines published the list. They may have been replaced since.
        case absentServers
    }

    var knownMembers: [DatastoreMember] { memberList.members }

    var memberList: (members: [DatastoreMember], source: MemberSource) {
        let own = canListMembers ? observed.last : nil
        if let own, own.isHealthy { return (own.members, .current) }
        if let members = readyServersMembers { return (members, .current) }
        if let own { return (own.members, .thisRun) }
        let publishers = memberPublishers
        if ownRole == .server, publishers.contains(configuration.node),
            let fact = memberFacts[configuration.node]
        {
            return (fact.members, published[ClusterFactKey.members] == nil ? .earlierRun : .thisRun)
        }
        // A replaced server's list stays in the ledger, but its successors outnumber it.
        let credible = trustedServers(among: publishers)
        let lists = credible.map { memberFacts[$0]?.members ?? [] }
        var votes: [[DatastoreMember]: Int] = [:]
        for list in lists { votes[list, default: 0] += 1 }
        let members = lists.max { votes[$0, default: 0] < votes[$1, default: 0] } ?? []
        let isVouchedFor = zip(credible, lists).contains { publisher, list in
            list == members && peers[publisher]?.isPresent == true
        }
        return (members, isVouchedFor ? .earlierRun : .absentServers)
    }

    /// Since Kubernetes 1.32, an agent can list only its own Node, so it relies on the servers'
    /// facts.
    var canListMembers: Bool {
        guard case .running(_, .agent) = stage, let last = observed.last else { return true }
        return !last.members.isEmpty
    }

    /// Whether the other servers that are alive and ready are a majority of the voters.
    var othersHaveQuorum: Bool {
        let voters = (readyServersMembers ?? []).filter { $0.isStarted && !$0.isLearner }
        let ready = voters.count { machine(behind: $0).map(isOtherReadyServer) ?? false }
        return ready * 2 > voters.count
    }

    /// Whether another server that is alive reports a working datastore.
    var hasOtherReadyServer: Bool { readyServersMembers != nil }

    /// The node that runs a member. Falls back to the name while the address is unsettled.
    func machine(behind member: DatastoreMember) -> NodeID? {
        let atAddress = peers.values.filter { $0.isAtAddress(member.ipv4, of: member.name) }
        return atAddress.map(\.id).min()
            ?? peers.values.filter { datastoreName(of: $0) == member.name }.map(\.id).min()
    }

    private var readyServersMembers: [DatastoreMember]? {
        trustedServers(among: memberPublishers.filter(isOtherReadyServer)).first
            .flatMap { memberFacts[$0]?.members }
    }

    private var memberPublishers: [NodeID] {
        let cluster = shownCluster
        return memberFacts.filter { $0.value.cluster == cluster }.keys.sorted()
    }

    private func isOtherReadyServer(_ node: NodeID) -> Bool {
        guard node != configuration.node, peers[node]?.isPresent == true, let fact = roleFacts[node]
        else { return false }
        return fact.cluster == shownCluster && fact.role == .server && fact.isReady
    }
}

extension ClusterPeer {
    /// Whether the member at `address` is this peer. An address can pass to another node, so the
    /// address does not count if the member's name ends in another node's digits.
    func isAtAddress(_ address: IPAddress?, of memberName: String) -> Bool {
        guard address != nil, address == ipv4 else { return false }
        return NodeID.digits(inMemberName: memberName) == nil
            || id.matchesDigits(memberName: memberName)
    }
}
