import ClusterModel
import Cryptography
import MeshBase
import NetAddress

/// The datastore-specific operations that ``DatastoreHost`` needs for etcd, K3s, k0s, kubeadm or an
/// operator's program. Any call may be repeated after a crash.
protocol DatastoreDriver: DatastoreProcess, DatastoreStorage, DatastoreCredentials,
    DatastoreJoining, DatastoreMembership, DatastoreWorkloads
{}

/// Runs the datastore's process.
protocol DatastoreProcess: AnyObject {
    /// The name used in messages.
    var name: String { get }
    var logName: String { get }
    /// Whether a machine in `role` runs a process. If not, it is only a client of the servers.
    func hasProcess(_ role: DatastoreRole) -> Bool
    /// Returns the service name in the init system.
    func unit(_ role: DatastoreRole) -> String
    /// Returns the init system that manages the process. `child` works on any machine.
    func service(child: SupervisedService) -> any InitSystem
    /// Whether the first start of a machine that the cluster has accepted may go on, although it
    /// has outlasted the executor's `joinTimeout`.
    func mayContinueFirstStart(after elapsed: Duration) -> Bool
    /// How long a member's start waits for readiness. After that, a running process is enough,
    /// because after a site-wide cold start a quorum depends on other servers.
    var restartLimit: Duration { get }
    /// Writes the configuration for the next start. `servers` are probably reachable, best first.
    func configure(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure)
    /// Returns the command that runs the datastore in the foreground. It must contain no secrets.
    func command(_ record: HostRecord) throws(HostFailure) -> [String]
    /// Additional variables (`NAME=value`) for a supervised process. They may contain secrets.
    func environment(_ record: HostRecord) -> [String]
    /// The steps that provide what the datastore needs from the host. They run before each start and
    /// at each probe.
    func hostSteps(_ record: HostRecord) -> [HostStep]
    /// Runs the setup steps that need the started process, such as `kubeadm join`. Called after
    /// every start, also in a role without a process.
    func completeStart(_ record: HostRecord, until deadline: BootInstant) throws(HostFailure)
    /// - Throws: if the datastore on this machine is not ready yet.
    func checkReadiness(_ record: HostRecord) throws(HostFailure)
    /// - Throws: if the running datastore is unhealthy.
    func checkHealth(_ record: HostRecord) throws(HostFailure)
    /// The etcd that a server runs, if any.
    var etcd: LocalEtcd? { get }
    /// Returns the tail of etcd's log, if etcd is not part of the started process.
    func etcdOutput(_ record: HostRecord) -> String?
}

/// Creates, inspects and discards this machine's data.
protocol DatastoreStorage: AnyObject {
    /// Whether this machine has a server or an agent that no node set up. Checked only while there is
    /// no record; such an installation is never gated, configured, stopped or moved.
    var isForeign: Bool { get }
    /// Whether a datastore's data is on this machine.
    func holdsData() throws(HostFailure) -> Bool
    /// Prepares a new single-server cluster without starting it.
    ///
    /// - Parameter identity: the identity of this machine, the founder.
    func prepareBootstrap(_ record: HostRecord, _ identity: HostIdentity) throws(HostFailure)
    /// Replaces whatever an earlier attempt has left with the data and the secrets of a backup, as a
    /// single-server cluster. ``prepareBootstrap(_:_:)`` follows.
    func load(_ seed: BackupSeed, _ record: HostRecord) throws(HostFailure)
    /// The same with the data that ``takeover`` has moved.
    func loadAdoptedData(_ record: HostRecord) throws(HostFailure)
    /// `nil` unless the datastore can be adopted.
    var takeover: K3sTakeover? { get }
    /// Called once READY is certified or this machine has joined. From then on, a start with an
    /// empty data directory must not bootstrap a new cluster.
    func settle(_ record: HostRecord) throws(HostFailure)
    /// Returns the hash of the settings that all servers share, which the founder has certified, or
    /// `nil` if there are none.
    func settingsHash() throws(HostFailure) -> Bytes32?
    /// - Throws: if a start would use settings other than the record's certified settings.
    func checkSettings(_ record: HostRecord) throws(HostFailure)
    /// Returns why this server can no longer run as a member and must rejoin, or `nil`.
    func memberLossReason(_ record: HostRecord) throws(HostFailure) -> String?
    /// Returns why this agent must rejoin, or `nil` if it need not or that is not known yet.
    func agentLossReason(_ record: HostRecord) -> String?
    /// Whether this agent's process knows none of the `servers` that respond, so that only a restart
    /// can connect it.
    func hasMissedServerChange(to servers: [IPAddress]) -> Bool
    /// Returns a message if this member was removed from the cluster and must rejoin.
    func removal(_ record: HostRecord) -> String?
    /// Stops the datastore from acting on a removal that it has recorded.
    func forgetRemoval()
    /// Whether the other members no longer list this one. Called only after a failed start, so it
    /// may be slower than ``removal(_:)``.
    func wasRemoved(_ record: HostRecord) -> Bool
    /// Moves the data to a backup location. The datastore is stopped.
    func setDataAside(_ record: HostRecord?, generation: UInt32) throws(HostFailure)
}

/// Identifies the cluster by its CA, and follows rotations.
protocol DatastoreCredentials: AnyObject {
    /// Whether a new cluster's CA has a validity period that depends on the system clock.
    var caDependsOnClock: Bool { get }
    /// Creates the CA of a new cluster and the files that depend on it, before `record` is stored.
    ///
    /// - Returns: the CA's hash, or `nil` if the datastore creates its own CA.
    func createCA(_ record: HostRecord) throws(HostFailure) -> Bytes32?
    /// Returns the CA certificate, whose certified hash identifies the cluster. If `record` is
    /// `nil`, returns the CA of any data found on this machine.
    func authority(_ record: HostRecord?) throws(HostFailure) -> [UInt8]
    /// Hashes `authority`. Returns the certified hash if it is the certified CA or was rotated from
    /// it.
    func hash(of authority: [UInt8], _ record: HostRecord?) -> Bytes32
    /// Returns the hash to record if the CA has been rotated since READY.
    func rotatedCAHash(_ record: HostRecord) -> Bytes32?
    /// Updates the credentials for the next start, in case the CA was rotated after this machine
    /// joined. `servers` are probably reachable.
    func followCARotation(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure)
    /// `nil` if a server has its keys only in the node's own directory.
    var serverCredentials: ServerCredentials.Layout? { get }
    /// Adopts a rotated server secret for the next start and for grants.
    ///
    /// - Parameters:
    ///   - received: another server's secret, which may be outdated.
    ///   - isStarting: whether the datastore is about to start.
    /// - Returns: whether the secret changed.
    func followSecretRotation(received: [UInt8]?, isStarting: Bool) throws(HostFailure) -> Bool
    /// The server secret, if it has been rotated since this machine joined.
    var rotatedSecret: [UInt8]? { get }
    /// Whether the running server may reject ``rotatedSecret``, which it loads only when it starts.
    func rejectsRotatedSecret(_ record: HostRecord) -> Bool
}

/// Both sides of a join.
protocol DatastoreJoining: AnyObject {
    /// Returns the datastore-specific part of a join request.
    ///
    /// - Throws: why this machine should not request to join yet. It is called again in a few seconds.
    func makeRequest(_ identity: HostIdentity) throws(HostFailure) -> [UInt8]
    /// Whether a joiner's request is one for this datastore.
    func isValid(request: [UInt8]) -> Bool
    func nextAction(for admission: Admission, among nodes: [DatastoreNode]) throws(HostFailure)
        -> AdmissionAction
    /// Returns the encoded grant, which is secret, or `nil` if another server is joining.
    ///
    /// - Parameter endpoints: the ready servers, starting with this one.
    func makeGrant(
        _ admission: Admission, role: DatastoreRole, _ record: HostRecord, endpoints: [IPAddress]
    ) throws(HostFailure) -> [UInt8]?
    /// Verifies a grant and stores its credentials. Returns this machine's new record.
    func accept(_ delivery: GrantDelivery, role: DatastoreRole, key: StaticPrivateKey)
        throws(HostFailure) -> HostRecord
    /// Lets other servers join, if the server called `name` is holding them up.
    func releaseJoinLock(from name: String) throws(HostFailure)
    /// Whether the cluster has already listed this machine in its current role.
    func hasJoined(_ record: HostRecord) -> Bool
    /// Whether this machine's grant is still unused, so that a later grant may have invalidated it.
    func mayHoldStaleGrant(_ record: HostRecord) -> Bool
    /// Removes the remains of a failed join, so that a new grant can be used. The process is
    /// stopped.
    func discardJoin() throws(HostFailure)
}

/// Lists and removes servers and agents.
protocol DatastoreMembership: AnyObject {
    /// Lists all servers and agents. The read needs a quorum.
    func nodes(_ record: HostRecord) throws(HostFailure) -> [DatastoreNode]
    /// Adds what the members of ``etcd`` show to a list of Nodes.
    func combine(_ nodes: [DatastoreNode], with members: [DatastoreMember]) -> [DatastoreNode]
    func isOwn(_ node: DatastoreNode, _ record: HostRecord) -> Bool
    /// Checks at each probe that the datastore still lists this agent.
    func checkAgent(_ record: HostRecord, among nodes: [DatastoreNode]) throws(HostFailure)
    /// Removes a server or an agent, and logs that with `reason`. Succeeds if it is already gone.
    func remove(
        _ node: DatastoreNode, _ record: HostRecord, reason: String, log: (String) -> Void
    ) throws(HostFailure)
}

/// What only Kubernetes has.
protocol DatastoreWorkloads: AnyObject {
    /// Returns a client with the credentials of `role`, if the datastore is Kubernetes.
    func kubernetes(_ role: DatastoreRole) -> KubernetesClient?
    /// Where the mesh's zone is configured for pods, if anywhere.
    var coreDNS: CoreDNSZone? { get }
    /// Brings this machine's pod network up to date, if the datastore does not do that itself.
    func connectPods(of nodes: [DatastoreNode], _ record: HostRecord) throws(HostFailure)
    /// Stops the pods that outlive the datastore's process, and removes their mounts and network.
    ///
    /// - Returns: a message for each step that failed.
    func stopWorkloads(_ record: HostRecord?) -> [String]
}

extension DatastoreDriver {
    var logName: String { "datastore.log" }
    var caDependsOnClock: Bool { false }
    var restartLimit: Duration { .seconds(20) }
    var isForeign: Bool { false }
    var etcd: LocalEtcd? { nil }
    var coreDNS: CoreDNSZone? { nil }
    func hasProcess(_ role: DatastoreRole) -> Bool { true }
    func mayContinueFirstStart(after elapsed: Duration) -> Bool { false }
    func createCA(_ record: HostRecord) throws(HostFailure) -> Bytes32? { nil }
    func environment(_ record: HostRecord) -> [String] { [] }
    func hostSteps(_ record: HostRecord) -> [HostStep] { [] }
    func kubernetes(_ role: DatastoreRole) -> KubernetesClient? { nil }
    func unit(_ role: DatastoreRole) -> String { name }
    func service(child: SupervisedService) -> any InitSystem { child }

    func memberLossReason(_ record: HostRecord) throws(HostFailure) -> String? {
        try holdsData() ? nil : "the datastore's data is missing on this machine"
    }

    func combine(_ nodes: [DatastoreNode], with members: [DatastoreMember]) -> [DatastoreNode] {
        MembershipPlan.combine(nodes, with: members)
    }

    func load(_ seed: BackupSeed, _ record: HostRecord) throws(HostFailure) {
        throw HostFailure("\(name) cannot be rebuilt from a backup")
    }

    func loadAdoptedData(_ record: HostRecord) throws(HostFailure) {
        throw HostFailure("only K3s can be adopted")
    }

    var takeover: K3sTakeover? { nil }
    func agentLossReason(_ record: HostRecord) -> String? { nil }
    func hasMissedServerChange(to servers: [IPAddress]) -> Bool { false }
    func removal(_ record: HostRecord) -> String? { nil }
    func forgetRemoval() {}
    func wasRemoved(_ record: HostRecord) -> Bool { false }
    func followCARotation(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {}
    func hash(of authority: [UInt8], _ record: HostRecord?) -> Bytes32 { sha256(authority) }
    func rotatedCAHash(_ record: HostRecord) -> Bytes32? { nil }
    func followSecretRotation(received: [UInt8]?, isStarting: Bool) throws(HostFailure) -> Bool {
        false
    }
    var rotatedSecret: [UInt8]? { nil }
    var serverCredentials: ServerCredentials.Layout? { nil }
    func rejectsRotatedSecret(_ record: HostRecord) -> Bool { false }
    func hasJoined(_ record: HostRecord) -> Bool { record.role == .server }
    func mayHoldStaleGrant(_ record: HostRecord) -> Bool { false }
    func configure(_ record: HostRecord, servers: [IPAddress]) throws(HostFailure) {}
    func completeStart(_ record: HostRecord, until deadline: BootInstant) throws(HostFailure) {}
    func discardJoin() throws(HostFailure) {}
    func stopWorkloads(_ record: HostRecord?) -> [String] { [] }
    func etcdOutput(_ record: HostRecord) -> String? { nil }
    func connectPods(of nodes: [DatastoreNode], _ record: HostRecord) throws(HostFailure) {}
    func settingsHash() throws(HostFailure) -> Bytes32? { nil }
    func checkSettings(_ record: HostRecord) throws(HostFailure) {}
    func checkHealth(_ record: HostRecord) throws(HostFailure) { try checkReadiness(record) }
    func isOwn(_ node: DatastoreNode, _ record: HostRecord) -> Bool { node.ipv4 == record.address }
}

extension HostRecord {
    /// This machine's current or future role.
    var role: DatastoreRole { phase == .agent ? .agent : .server }
}
