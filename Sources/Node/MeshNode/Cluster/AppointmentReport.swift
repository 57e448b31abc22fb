import Bootstrap
import ClusterModel
import Cryptography
import MeshBase

/// What the owner needs to know to sign an order through this node.
package struct AppointmentReport: Hashable, Sendable {
    /// This machine's value of `--cluster`.
    package var datastore: String
    /// This node's history, or the bootstrap that it follows.
    package var cluster: KnownCluster
    /// The other histories that await the operator's choice.
    package var rivals: [KnownCluster] = []
    /// Whether only a ``Supersession`` can choose between them.
    package var needsSupersession: Bool = false
    package var supersession: Supersession?
    /// What resets are bound to; `nil` without a bootstrap policy.
    package var policyHash: Bytes32?
    /// The highest generation of the bootstrap, its rivals and the leases. A new one must be higher.
    package var generation: UInt32
    /// The facts that a new cluster takes over from the present one.
    package var facts: BootstrapFacts = BootstrapFacts()
    /// The hash of the `ready` value, if new machines need voters or an endorsement to verify it.
    package var unendorsedHash: Bytes32?
    /// The voters that are still members.
    package var voters: [NodeID] = []
    package var hasLeaseQuorum: Bool = true
    /// Whether most lease names or changes of voters are used up. New voters start with none used.
    package var areLeasesNearlyFull: Bool = false
    /// See ``BootstrapAdvice/hasPossibleFounder``.
    package var hasPossibleFounder: Bool = true
    /// Why this machine cannot be appointed as the founder.
    package var founderProblem: String?
    /// The online machines that have the cluster's data.
    package var onlineServers: [NodeID] = []
    /// Whether those machines have a quorum, so that the cluster cannot be running elsewhere.
    package var hasQuorum: Bool = true
    /// Whether the datastore on this machine works.
    package var isServing: Bool = true
    /// The online machines that could be servers.
    package var possibleServers: [NodeID] = []

    package init(datastore: String, cluster: KnownCluster) {
        self.datastore = datastore
        self.cluster = cluster
        generation = cluster.id.generation
    }
}

extension Node {
    package func appointmentReport(at now: BootInstant) -> AppointmentReport {
        let (bootstrapping, health) = (cluster.bootstrapping, roster(at: now))
        var facts = BootstrapFacts(certified: bootstrapping.readyFacts)
        facts.closesPorts = !facts.opensPorts
        // A token that designates its founder leaves the number of servers to that machine.
        var usual = bootstrapping.policy?.servers
        if case .designated? = bootstrapping.policy?.mode, bootstrapping.policy?.voterLimit == 1,
            !configuration.token.grantsVoters, bootstrapping.readyCAHash == nil
        {
            usual = NetworkToken.defaultServerCount
        }
        facts.servers = facts.servers ?? cluster.wantedServers ?? usual
        (facts.settings, facts.isAdopted) = (nil, false)

        let servers = health.machines.filter {
            $1.role == .server && $1.state != .unreachable && !$1.isInOtherHistory
        }.keys
        let (own, rivals) = knownClusters
        var report = AppointmentReport(datastore: settings.clusterKind.choice, cluster: own)
        report.rivals = rivals
        report.needsSupersession =
            bootstrapping.appointment != nil || !bootstrapping.unfollowedOrders.isEmpty
            || report.rivals.contains { $0.id.generation != bootstrapping.generation }
            || configuration.token.hasLocalPolicy && !bootstrapping.beganByOrder
            || !rivals.isEmpty && rivals.allSatisfy(own.sharesBootstrap)
        report.supersession = bootstrapping.supersession
        report.policyHash = bootstrapping.policy?.hash
        report.generation = (report.rivals.map(\.id) + bootstrapping.unfollowedOrders).map(
            \.generation
        )
        .reduce(max(bootstrapping.generation, cluster.leases.generation), max)
        report.facts = facts
        report.unendorsedHash = unendorsedCertificate?.statement.value.hash
        report.voters = remainingVoters
        report.hasLeaseQuorum =
            health.leaseQuorum().isMet
        report.areLeasesNearlyFull = areLeasesNearlyFull
        report.hasPossibleFounder = BootstrapAdvice(self).hasPossibleFounder
        report.founderProblem = founderProblem
        report.onlineServers = servers.sorted()
        report.isServing = cluster.coordinator.isReadyServer
        report.hasQuorum =
            health.hasQuorum && Majority(servers.count, of: health.voters.count).isMet
        // A machine that waits for a founder has published no join status yet.
        let waiting: [NodeID] = machines.presentMembers.filter { member in
            let preference = cluster.coordinator.siteFact(of: member)?.preference
            return bootstrapping.readyCAHash == nil
                && (preference == .auto || preference == .server)
                && !hasLeftCluster(member) && isOnline(member)
        }
        report.possibleServers =
            Set(health.configuredMachines.willing + waiting).sorted().filter(mayBeServer)
        return report
    }

    private var founderProblem: String? {
        if let problem = cluster.bootstrapping.appointmentProblem { return problem }
        guard cluster.coordinator.view.phase == .none else { return nil }
        return "it has left the cluster (run `edgevpn-swift cluster rejoin`, and interrupt that "
            + "command if no server is running)"
    }

    /// Whether the token and the access policy allow a machine to be a server.
    func mayBeServer(_ node: NodeID) -> Bool { cluster.coordinator.peers[node]?.mayServe ?? false }

    func hasLeftCluster(_ node: NodeID) -> Bool {
        cluster.coordinator.siteFact(of: node)?.hasLeftCluster == true
    }

    /// See docs/development/decisions/0007-votes-of-withdrawn-voters.md.
    var isCertificateVerifiable: Bool { unendorsedCertificate == nil || !remainingVoters.isEmpty }

    private var unendorsedCertificate: DecisionCertificate? {
        let bootstrapping = cluster.bootstrapping
        guard let certificate = bootstrapping.view.readyCertificate,
            !bootstrapping.isEndorsed(certificate),
            !certificate.votes.allSatisfy({
                bootstrapping.votingPolicy?.mode == .designated($0.voter)
            })
        else { return nil }
        return certificate
    }

    private var remainingVoters: [NodeID] {
        ([configuration.certificate] + members.values.map(\.certificate)
            + records.retiredCertificates)
            .filter { $0.roles.contains(.voter) && trust.rules.accepts($0) }.map(\.nodeID).sorted()
    }
}
