import AdminLog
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

/// Collects what an appointment needs to know from a node.
struct AppointmentSurvey {
    private let node: Node

    init(_ node: Node) { self.node = node }

    func report(at now: BootInstant) -> AppointmentReport {
        let (bootstrapping, health) = (node.cluster.bootstrapping, node.roster(at: now))
        var facts = BootstrapFacts(certified: bootstrapping.readyFacts)
        facts.closesPorts = !facts.opensPorts
        // A token that designates its founder leaves the number of servers to that machine.
        var usual = bootstrapping.policy?.servers
        if case .designated? = bootstrapping.policy?.mode, bootstrapping.policy?.voterLimit == 1,
            !node.configuration.token.grantsVoters, bootstrapping.readyCAHash == nil
        {
            usual = NetworkToken.defaultServerCount
        }
        facts.servers = facts.servers ?? node.cluster.wantedServers ?? usual
        (facts.settings, facts.isAdopted) = (nil, false)

        let servers = health.machines.filter {
            $1.role == .server && $1.state != .unreachable && !$1.isInOtherHistory
        }.keys
        let (own, rivals) = node.knownClusters
        var report = AppointmentReport(datastore: node.settings.clusterKind.choice, cluster: own)
        report.rivals = rivals
        report.needsSupersession =
            bootstrapping.appointment != nil || !bootstrapping.unfollowedOrders.isEmpty
            || report.rivals.contains { $0.id.generation != bootstrapping.generation }
            || node.configuration.token.hasLocalPolicy && !bootstrapping.beganByOrder
            || !rivals.isEmpty && rivals.allSatisfy(own.sharesBootstrap)
        report.supersession = bootstrapping.supersession
        report.policyHash = bootstrapping.policy?.hash
        report.generation = (report.rivals.map(\.id) + bootstrapping.unfollowedOrders).map(
            \.generation
        )
        .reduce(max(bootstrapping.generation, node.cluster.leases.generation), max)
        report.facts = facts
        report.unendorsedHash = node.unendorsedCertificate?.statement.value.hash
        report.voters = node.remainingVoters
        report.hasLeaseQuorum =
            health.leaseQuorum().isMet
        report.areLeasesNearlyFull = areLeasesNearlyFull
        report.hasPossibleFounder = BootstrapAdvice(node).hasPossibleFounder
        report.founderProblem = founderProblem
        report.onlineServers = servers.sorted()
        report.isServing = node.cluster.coordinator.isReadyServer
        report.hasQuorum =
            health.hasQuorum && Majority(servers.count, of: health.voters.count).isMet
        // A machine that waits for a founder has published no join status yet.
        let waiting: [NodeID] = node.machines.presentMembers.filter { member in
            let preference = node.cluster.coordinator.siteFact(of: member)?.preference
            return bootstrapping.readyCAHash == nil
                && (preference == .auto || preference == .server)
                && !node.hasLeftCluster(member) && node.isOnline(member)
        }
        report.possibleServers =
            Set(health.configuredMachines.willing + waiting).sorted().filter(node.mayBeServer)
        return report
    }

    private var areLeasesNearlyFull: Bool {
        max(node.cluster.leases.namePercent, node.cluster.leases.changePercent)
            >= AdminBudget.warningPercent
    }

    private var founderProblem: String? {
        if let problem = node.cluster.bootstrapping.appointmentProblem { return problem }
        guard node.cluster.coordinator.view.phase == .none else { return nil }
        return "it has left the cluster (run `edgevpn-swift cluster rejoin`, and interrupt that "
            + "command if no server is running)"
    }

}
