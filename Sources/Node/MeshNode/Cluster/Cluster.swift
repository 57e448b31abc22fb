import Bootstrap
import ClusterControl
import ClusterModel
import Cryptography
import Leases
import MeshBase
import Voting

/// The node component that bootstraps and runs the cluster.
///
///     frames, ledger entries, host reports, commands, timers
///          |
///     BootstrapElection    elects the founder, once               Cluster+Bootstrap
///          |  BootstrapSummary
///     ClusterCoordinator   drives the local datastore             Cluster+Datastore
///          |  its servers
///     LeaseManager         grants leases                          Cluster+Leases
///          |
///     frames, ledger entries, host commands
package struct Cluster: Sendable {
    let node: NodeID
    let kind: DatastoreKind
    let role: RolePreference
    /// The server count to use if this machine bootstraps the cluster and the token cannot hold it.
    let wantedServers: Int?
    package internal(set) var bootstrapping: BootstrapElection
    package internal(set) var coordinator: ClusterCoordinator
    var leases: LeaseManager
    /// Restores and upgrades; see Cluster+Maintenance.
    package internal(set) var maintenance: Maintenance = Maintenance()
    /// Records the steps of `bootstrapping` and `coordinator`, if the bootstrap log is enabled.
    let log: NodeLog?
    /// The bootstrap summary last passed to the coordinator.
    var summary: BootstrapSummary?
    var histories: PublishedHistories = PublishedHistories()
    var rollCall: RollCall = RollCall()
    /// How this node routes the Kubernetes API's virtual IP.
    var api = APIRouting()
    /// The part of this machine's site that its settings and interfaces determine.
    var localSite: SiteFact?
    /// Set while the node checks whether it is a clone.
    var hold: ClusterHold?

    init(_ configuration: NodeParameters, restored: RestoredState, at now: BootInstant) {
        node = configuration.identity.node
        kind = configuration.clusterKind
        role = configuration.clusterRole
        wantedServers = configuration.wantedServers
        let signer: any VoteSigner
        (signer, log) = NodeLog.signer(configuration)
        bootstrapping = BootstrapElection(
            configuration: BootstrapConfiguration(configuration), restoring: restored.bootstrapping,
            at: now, signer: signer)
        coordinator = ClusterCoordinator(
            configuration: ClusterConfiguration(
                kind: kind, role: role, node: node,
                staticPublicKey: configuration.identity.staticKey.publicKey,
                serverLimit: configuration.token.policy?.servers ?? 1,
                hostname: configuration.hostname, zone: configuration.zone))
        leases = LeaseManager(
            configuration,
            SavedLeases(record: restored.leases, voters: restored.leaseVoters, isWritable: true),
            at: now)
    }

    var deadline: BootInstant? {
        earlier(
            earlier(holdsBootstrap ? nil : bootstrapping.deadline, leases.deadline),
            earlier(earlier(coordinator.deadline, rollCall.deadline), maintenanceDeadline))
    }

    var servers: [NodeID] { coordinator.view.members.compactMap(\.node).sorted() }

    /// Whether this machine may run a datastore, as a server or an agent.
    var runsDatastore: Bool { kind != .none && role != .none }
}
