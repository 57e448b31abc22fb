import MeshBase
import NetAddress
import PathDiscovery

extension MachineFacts {
    /// The member through which a metered machine is reachable.
    package var homeRelay: NodeID? {
        get { self[.homeRelay].flatMap { Bytes32($0) }.map { NodeID($0) } }
        set { self[.homeRelay] = newValue?.bytes.bytes }
    }
}

/// A metered node keeps one path alive across its uplink, to its home relay, and publishes that
/// member's ID. Other members reach the node through the relay until they have a direct path.
extension Members {
    /// The bootstrap needs its own sessions, and a cluster machine with an earlier release would stop
    /// monitoring a node that has a home relay.
    func usesHomeRelay(_ settings: NodeSettings) -> Bool {
        guard settings.isMetered, settings.runsDatastore else { return settings.isMetered }
        return election.isProven
            && links.cluster.compactMap { known[$0] }.allSatisfy {
                !$0.isPresent || $0.facts.release >= .monitorsMeteredClusters
            }
    }

    /// Keeps the home relay while it is connected, and otherwise selects another one.
    mutating func selectHomeRelay(
        _ settings: NodeSettings, _ reachability: Reachability, _ context: inout StepContext
    ) {
        let relay =
            usesHomeRelay(settings) ? bestHomeRelay(reachability, at: context.now.boot) : nil
        guard relay != homeRelay, !isLeaving else { return }
        homeRelay = relay
        scheduleSearch(at: context.now.boot)
        if let relay { context.log(.info, "the home relay is \(label(of: relay))") }
    }

    /// Replicates the ledger over a metered link only between neighbors, so that other sessions expire.
    ///
    /// - Returns: the members with which replication pauses or resumes.
    mutating func pauseMeteredReplication() -> [NodeID] {
        var changed: [NodeID] = []
        for member in connected.sorted() {
            guard let found = known[member] else { continue }
            let isPaused = isLinkMetered(to: found) && neighbors[member] == nil
            guard isPaused != found.isReplicationPaused else { continue }
            known[member]?.isReplicationPaused = isPaused
            changed.append(member)
        }
        return changed
    }

    /// A metered member that sends ledger frames has made this node its home relay, and has no other
    /// way to publish that.
    ///
    /// - Returns: whether replication resumes.
    mutating func resumeReplication(for member: NodeID) -> Bool {
        guard homeRelay == nil, known[member]?.isReplicationPaused == true else { return false }
        known[member]?.isReplicationPaused = false
        return true
    }

    /// The addresses of the metered members whose home relays can connect them to this node.
    func meteredEndpoints(_ paths: PathFinder, at now: BootInstant) -> [SocketAddress] {
        let metered = known.all.values.filter { $0.isPresent && $0.facts.homeRelay != nil }
        guard !metered.isEmpty else { return [] }
        let relays = paths.relays(at: now) + [node]
        return metered.filter {
            isLinkMetered(to: $0) && homeRelay(of: $0).map(relays.contains) == true
        }.flatMap(\.candidates)
    }

    private func bestHomeRelay(_ reachability: Reachability, at now: BootInstant) -> NodeID? {
        let paths = reachability.paths
        if let current = homeRelay, connected.contains(current),
            paths.isRelay(current)
        {
            return current
        }
        let relays = paths.relays(at: now).filter(connected.contains)
        // Prefer a relay that other members can reach without hole punching.
        let preferred = relays.first { relay in
            guard let found = known[relay], let address = found.endpoint else { return false }
            return reachability.configured.peers.contains(address)
                || !address.ip.isInternal && found.record?.endpoints.contains(address) == true
        }
        return preferred ?? relays.first
    }
}
