import Bootstrap
import Kademlia
import Ledger
import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// Makes a cluster known to every holder of the token, and looks for one before a bootstrap.
extension Node {
    /// The evidence for which this node waits instead of bootstrapping.
    package var clusterEvidence: ClusterEvidence? {
        isSeekingCluster ? clusterSearch.evidence : nil
    }

    var isSeekingCluster: Bool {
        settings.runsDatastore && cluster.bootstrapping.dependsOnPriorCluster
    }

    private var knowsCluster: Bool { cluster.bootstrapping.readyCAHash != nil }

    mutating func updateClusterSearch() {
        let role = beaconRole
        reachability.dht?.agent.setBeaconRole(role, at: context.now.boot)
        guard isSeekingCluster else {
            clusterSearch.stop()
            if knowsCluster, hasPublishedEvidence {
                // An entry that remains is true, and has no effect.
                try? records.delete(
                    bucket: LedgerBucket.cluster, key: ClusterEvidence.key, &context)
            }
            return
        }
        if searchReach.hasBeacon, clusterSearch.evidence == nil { foundCluster(.beacon) }
        let result = clusterSearch.advance(searchReach, at: context.now.boot)
        guard result != cluster.bootstrapping.priorCluster else { return }
        cluster.stepBootstrap(.priorCluster(result), &context)
        if result == .notFound { cluster.stepBootstrap(.timeout, &context) }
    }

    /// Records evidence that this node has obtained itself.
    mutating func foundCluster(_ evidence: ClusterEvidence) {
        guard isSeekingCluster, clusterSearch.evidence != evidence else { return }
        clusterSearch.note(evidence)
        stale.insert(.clusterSearch)
        context.log(.notice, "the mesh already has a cluster: \(evidence.text)")
        context.publishFact(ClusterEvidence.key, [evidence.rawValue])
    }

    /// Stops the candidates that have the original token, and meet this machine first.
    mutating func publishTokenEvidence() {
        guard configuration.token.isFromCluster, cluster.bootstrapping.dependsOnPriorCluster,
            !hasPublishedEvidence
        else { return }
        context.publishFact(ClusterEvidence.key, [ClusterEvidence.token.rawValue])
    }

    /// Reads the evidence of another candidate, or of this node's previous run.
    mutating func readEvidence(_ entry: LedgerEntry) {
        guard let evidence = ClusterEvidence(entry) else { return }
        clusterSearch.note(evidence)
        stale.insert(.clusterSearch)
    }

    /// Keeps the machines that start with a closed token from bootstrapping a second cluster.
    mutating func reportCluster(to hello: RejectedContact) {
        guard knowsCluster,
            let certificate = try? MembershipCertificate(decoding: hello.credential),
            trust.rules.status(of: certificate) == .pending,
            !trust.rules.isInvitation(certificate.delegation)
        else { return }
        reachability.send(.clusterExists, for: hello, &context)
    }

    private var hasPublishedEvidence: Bool {
        records.ledger.entry(bucket: LedgerBucket.cluster, key: ClusterEvidence.key, owner: id)?
            .isTombstone == false
    }

    /// The nodes of an encrypted DHT are members, which report the cluster themselves.
    private var beaconRole: Beacon.Role? {
        guard reachability.dht?.envelope == nil, !settings.isVisitor else { return nil }
        if knowsCluster { return .writer }
        return isSeekingCluster && clusterSearch.evidence == nil ? .reader : nil
    }

    var searchReach: ClusterSearch.Reach {
        let needsPeers = (cluster.bootstrapping.policy?.quorum ?? 1) > 1
        return ClusterSearch.Reach(
            hasAddress: reachability.interfaces.contains(where: \.hasRoutableAddress),
            hasPeer: needsPeers && !peering.connected.isEmpty,
            extendsBeyondLAN: reachability.dht != nil || !reachability.configured.peers.isEmpty,
            hasDHT: beaconRole == .reader && reachability.dht?.agent.node.isOnline == true,
            hasBeacon: reachability.dht?.agent.hasFoundBeacon == true)
    }
}

extension LocalInterface {
    fileprivate var hasRoutableAddress: Bool {
        isAnnounced && addresses.contains { !$0.isLoopback && !$0.isLinkLocal }
    }
}
