import ClusterPlan
import Consensus
import Cryptography
import MeshBase

/// What the owner needs to know to appoint a founder or a lease voter through this node.
package struct DutyReport: Hashable, Sendable {
    /// The highest generation of the bootstrap and the leases. A new one must be higher.
    package let generation: UInt32
    /// The facts that a new cluster takes over from the present one.
    package let facts: GenesisFacts
    /// The hash of the `ready` value, if new machines need voters or an endorsement to verify it.
    package let unendorsedHash: Bytes32?
    /// The voters that are still members.
    package let voters: [NodeID]
    package let hasLeaseQuorum: Bool
    /// Whether most lease names or changes of voters are used up. New voters start with none used.
    package let areLeasesNearlyFull: Bool
    /// See ``BootstrapAdvice/hasPossibleFounder``.
    package let hasPossibleFounder: Bool
    /// Why this machine cannot be appointed as the founder.
    package let founderProblem: String?
    /// The online machines that have the cluster's data.
    package let onlineServers: [NodeID]
    /// The online machines that could be servers.
    package let possibleServers: [NodeID]
}

extension Node {
    package func dutyReport(at now: BootInstant) -> DutyReport {
        let (founding, health) = (cluster.founding, clusterHealth(at: now))
        let online = health.machines.filter { $1.presence == .here }
        var facts = GenesisFacts(certified: founding.readyFacts)
        if founding.readyCAHash == nil { facts.setPorts(closed: true) }
        // A token that designates its founder leaves the number of servers to that machine.
        var usual = founding.policy?.servers
        if case .designated? = founding.policy?.mode, founding.policy?.voterLimit == 1,
            !configuration.token.grantsVoters, founding.readyCAHash == nil
        {
            usual = NetworkToken.defaultServerCount
        }
        facts.servers = facts.servers ?? cluster.wantedServers ?? usual
        (facts.settings, facts.isAdopted) = (nil, false)
        return DutyReport(
            generation: max(founding.generation, cluster.leases.generation), facts: facts,
            unendorsedHash: unendorsedCertificate?.statement.value.hash, voters: remainingVoters,
            hasLeaseQuorum: health.leaseVoters.count { online[$0] != nil } * 2
                > health.leaseVoters.count,
            areLeasesNearlyFull: areLeasesNearlyFull,
            hasPossibleFounder: BootstrapAdvice(self).hasPossibleFounder,
            founderProblem: founderProblem,
            onlineServers: online.filter { $1.role == .server }.keys.sorted(),
            possibleServers: health.configuredMachines.willing.filter(mayBeServer))
    }

    private var founderProblem: String? {
        if let problem = cluster.founding.appointmentProblem { return problem }
        if cluster.coordinator.view.phase == .none { return "this machine has left the cluster" }
        return mayBeServer(id) ? nil : "only voters can become servers in this mesh"
    }

    /// Whether the token and the access policy allow a machine to be a server.
    func mayBeServer(_ node: NodeID) -> Bool { cluster.coordinator.peers[node]?.mayServe ?? false }

    /// See docs/development/decisions/0007-votes-of-withdrawn-voters.md.
    var isCertificateVerifiable: Bool { unendorsedCertificate == nil || !remainingVoters.isEmpty }

    private var unendorsedCertificate: DecisionCertificate? {
        let founding = cluster.founding
        guard let certificate = founding.view.readyCertificate, !founding.isEndorsed(certificate),
            !certificate.votes.allSatisfy({ founding.votingPolicy?.mode == .designated($0.voter) })
        else { return nil }
        return certificate
    }

    private var remainingVoters: [NodeID] {
        ([configuration.certificate] + members.values.map(\.certificate)
            + records.retiredCertificates)
            .filter { $0.roles.contains(.voter) && trust.rules.accepts($0) }.map(\.nodeID).sorted()
    }
}
