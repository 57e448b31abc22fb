import ClusterPlan
import Consensus
import Cryptography
import MeshBase

/// The part of a node that founds the cluster, and everything after it.
///
///     frames, entries of the ledger, reports of the host, commands, time
///          |
///     Founding             who founds, decided once               Cluster+Founding
///          |  FoundingSummary
///     ClusterCoordinator   the next step of the datastore here    Cluster+Datastore
///          |  its servers
///     LeaseBoard           who holds a lease                      Cluster+Leases
///          |
///     frames to others, entries for the ledger, commands for the host
struct Cluster: Sendable {
    let node: NodeID
    let kind: DatastoreKind
    let role: RolePreference
    /// How many servers the cluster shall get that this machine founds, where the token has no room
    /// for it.
    let wantedServers: Int?
    var founding: Founding
    var coordinator: ClusterCoordinator
    var leases: LeaseBoard
    /// Writes down what happens to the first two, when somebody wants to know.
    let log: NodeLog?
    /// What the coordinator was last told of the founding.
    var summary: FoundingSummary?
    /// The server to which the shared address of the Kubernetes API leads from here.
    var serviceServer: NodeID?
    /// Set while the node checks whether it is a copy.
    var hold: ClusterHold?

    init(_ configuration: NodeConfiguration, restored: RestoredState, at now: BootInstant) {
        node = configuration.identity.node
        kind = configuration.clusterKind
        role = configuration.clusterRole
        wantedServers = configuration.wantedServers
        let signer: any FoundingSigner
        (signer, log) = NodeLog.signer(configuration)
        founding = Founding(
            configuration: FoundingConfiguration(configuration), restoring: restored.founding,
            at: now, signer: signer)
        coordinator = ClusterCoordinator(
            configuration: ClusterConfiguration(
                kind: kind, role: role, node: node,
                staticPublicKey: configuration.identity.staticKey.publicKey,
                serverLimit: configuration.token.policy?.servers ?? 1,
                hostname: configuration.hostname, zone: configuration.zone))
        leases = LeaseBoard(
            configuration: LeaseConfiguration(
                meshID: configuration.token.meshID, node: node,
                mayVote: configuration.isDurable && !configuration.isAmnesiac),
            record: restored.leases, voters: restored.leaseVoters, at: now,
            signer: NodeKeySigner(configuration.identity.signingKey))
    }

    var deadline: BootInstant? {
        earlier(
            earlier(holdsFounding ? nil : founding.deadline, leases.deadline), coordinator.deadline)
    }

    /// Whether this machine may get a part in a datastore.
    var hasPart: Bool { kind != .none && role != .none }
}
