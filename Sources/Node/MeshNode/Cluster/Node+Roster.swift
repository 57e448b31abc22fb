import Bootstrap
import ClusterModel
import MeshBase

/// Completes the roster with what the rest of the node knows.
extension Node {
    package func roster(at now: BootInstant) -> Roster {
        var health = cluster.roster(at: now, machines, reachability.paths)
        health.datastore = cluster.datastoreOption(records)
        health.isTokenClosable = hasAdminKey
        if !settings.isEphemeral { health.entryOption = entryOption }
        health.leaseVoters = cluster.leases.voters
        health.isCertificateVerifiable = isCertificateVerifiable
        if health.machines[id]?.joinStatus?.obstacle == .alarm {
            health.alarmRemedy = BootstrapAdvice(self).remedy
        }
        return health
    }

    /// The option to set so that this machine runs a datastore; `nil` if it already runs one.
    var entryOption: Remedy.Option? {
        guard !settings.runsDatastore else { return nil }
        return settings.clusterKind == .none
            ? .cluster(cluster.datastoreOption(records)) : .automaticRole
    }

    var hasAdminKey: Bool { !configuration.token.isDerived && !configuration.token.hasLocalPolicy }

    /// Whether the token and the access policy allow a machine to be a server.
    func mayBeServer(_ node: NodeID) -> Bool { cluster.coordinator.peers[node]?.mayServe ?? false }

    func hasLeftCluster(_ node: NodeID) -> Bool {
        cluster.coordinator.siteFact(of: node)?.hasLeftCluster == true
    }

    /// See docs/development/decisions/0007-votes-of-withdrawn-voters.md.
    var isCertificateVerifiable: Bool { unendorsedCertificate == nil || !remainingVoters.isEmpty }

    var unendorsedCertificate: DecisionCertificate? {
        let bootstrapping = cluster.bootstrapping
        guard let certificate = bootstrapping.view.readyCertificate,
            !bootstrapping.isEndorsed(certificate),
            !certificate.votes.allSatisfy({
                bootstrapping.votingPolicy?.mode == .designated($0.voter)
            })
        else { return nil }
        return certificate
    }

    var remainingVoters: [NodeID] {
        ([configuration.certificate] + members.values.map(\.certificate)
            + records.retiredCertificates)
            .filter { $0.roles.contains(.voter) && trust.rules.accepts($0) }.map(\.nodeID).sorted()
    }

}
