import MeshBase

extension MachineFacts {
    /// The member through which a metered machine is reachable.
    package var homeRelay: NodeID? {
        get { self[.homeRelay].flatMap { Bytes32($0) }.map { NodeID($0) } }
        set { self[.homeRelay] = newValue?.bytes.bytes }
    }
}

/// A metered node keeps one path alive, to its home relay, and publishes that member's ID. Other
/// members reach the node through the relay until they have a direct path.
extension Node {
    /// Keeps the home relay while it is connected, and otherwise selects another one.
    mutating func updateHomeRelay() {
        let relay = settings.isMetered && !settings.runsDatastore ? bestHomeRelay : nil
        guard relay != membership.homeRelay, !membership.isLeaving else { return }
        membership.homeRelay = relay
        cluster.leases.isMetered = relay != nil
        membership.scheduleSearch(at: context.now.boot)
        if let relay { context.log(.info, "the home relay is \(membership.label(of: relay))") }
        records.updateFacts(&context) { $0.homeRelay = relay }
    }

    /// Replicates the ledger over a metered link only between neighbors, so that other sessions expire.
    mutating func updateMeteredReplication() {
        for member in membership.connected.sorted() {
            guard let found = members[member] else { continue }
            let isPaused =
                membership.isLinkMetered(to: found) && membership.neighbors[member] == nil
            guard isPaused != found.isReplicationPaused else { continue }
            membership.known[member]?.isReplicationPaused = isPaused
            if isPaused {
                records.disconnected(member)
            } else {
                records.connected(member, pullsOwners: found.pullsOwners, &context)
            }
        }
    }

    /// A metered member that sends ledger frames has made this node its home relay, and has no other
    /// way to publish that.
    mutating func resumeReplication(for member: NodeID) {
        guard membership.homeRelay == nil, members[member]?.isReplicationPaused == true else {
            return
        }
        membership.known[member]?.isReplicationPaused = false
        records.connected(member, pullsOwners: members[member]?.pullsOwners == true, &context)
    }

    private var bestHomeRelay: NodeID? {
        let paths = reachability.paths
        if let current = membership.homeRelay, membership.connected.contains(current),
            paths.isRelay(current)
        {
            return current
        }
        let relays = paths.relays(at: context.now.boot).filter(membership.connected.contains)
        // Prefer a relay that other members can reach without hole punching.
        let preferred = relays.first { relay in
            guard let found = members[relay], let address = found.endpoint else { return false }
            return reachability.configured.peers.contains(address)
                || !address.ip.isPrivate && found.record?.endpoints.contains(address) == true
        }
        return preferred ?? relays.first
    }
}
