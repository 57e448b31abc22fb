import Cryptography
import MeshBase
import NetAddress

/// What this machine puts into its certificate and its datastore configuration.
package struct HostIdentity: Codable, Hashable, Sendable {
    /// The datastore name: the hostname plus six digits of the node ID.
    package var name: String
    package var node: NodeID
    package var ipv4: IPAddress
    package var ipv6: IPAddress
    package var dnsName: String

    package init(
        name: String, node: NodeID, ipv4: IPAddress, ipv6: IPAddress, dnsName: String
    ) {
        self.name = name
        self.node = node
        self.ipv4 = ipv4
        self.ipv6 = ipv6
        self.dnsName = dnsName
    }
}

/// A pending join request.
package struct Admission: Codable, Hashable, Sendable {
    /// 16 bytes that the grant echoes, so that an old grant cannot satisfy a new request.
    package var nonce: [UInt8]
    package var joiner: HostIdentity
    /// The grant is sealed to this key.
    package var joinerKey: StaticPublicKey
    /// The datastore-specific request. For etcd it is a DER CSR, of which only the key is used; the
    /// names come from `joiner`.
    package var request: [UInt8]
    package var preference: RolePreference
    /// The maximum number of servers.
    package var serverLimit: Int
    /// The member that the joiner declares lost; 0 when it declares none.
    package var replaces: UInt64
    package var cluster: ClusterIdentity
    /// The datastore names of the joiner's ``ClusterPeer/predecessors``.
    package var predecessors: Set<String> = []
    /// Those whose node may still be alive in the mesh.
    package var livePredecessors: Set<String> = []
    /// See ``JoinRequest/acceptsNodeName``.
    package var acceptsNodeName: Bool = false
    /// Whether no other machine that may be alive has the joiner's hostname.
    package var hasUniqueHostname: Bool = false

    package init(
        nonce: [UInt8], joiner: HostIdentity, joinerKey: StaticPublicKey, request: [UInt8],
        preference: RolePreference, serverLimit: Int, replaces: UInt64, cluster: ClusterIdentity
    ) {
        self.nonce = nonce
        self.joiner = joiner
        self.joinerKey = joinerKey
        self.request = request
        self.preference = preference
        self.serverLimit = serverLimit
        self.replaces = replaces
        self.cluster = cluster
    }
}

/// A received grant, passed to the host to be unsealed.
package struct GrantDelivery: Codable, Hashable, Sendable {
    package var sealed: [UInt8]
    /// The nonce that the unsealed grant must contain.
    package var nonce: [UInt8]
    package var identity: HostIdentity
    /// The certified cluster. The grant's CA must have this hash.
    package var cluster: ClusterIdentity
    /// The certified facts, which the grant must match.
    package var facts: BootstrapFacts

    package init(
        sealed: [UInt8], nonce: [UInt8], identity: HostIdentity, cluster: ClusterIdentity,
        facts: BootstrapFacts = BootstrapFacts()
    ) {
        self.sealed = sealed
        self.nonce = nonce
        self.identity = identity
        self.cluster = cluster
        self.facts = facts
    }
}

/// A server that may receive the servers' secret.
package struct SecretRecipient: Codable, Hashable, Sendable {
    package var node: NodeID
    package var key: StaticPublicKey

    package init(node: NodeID, key: StaticPublicKey) {
        self.node = node
        self.key = key
    }
}

/// A transfer of the datastore's leadership.
package struct LeaderMove: Codable, Hashable, Sendable {
    package enum Cause: Codable, Hashable, Sendable {
        /// The members are about to be revoked, and this server is the successor.
        case revocation(requester: NodeID, nonce: [UInt8])
        /// The successor's site has the most servers.
        case placement(successor: IPAddress, site: String)
    }

    /// The members that must not remain the leader.
    package var from: [IPAddress]
    /// The successor's ``DatastoreMember/id``.
    package var to: UInt64
    package var cause: Cause

    package init(from: [IPAddress], to: UInt64, cause: Cause) {
        self.from = from
        self.to = to
        self.cause = cause
    }
}

/// What allows a machine to rename its data. The text is for the log.
package enum DiscardGrounds: Codable, Hashable, Sendable {
    /// An operator's command or a certified bootstrap has named this data, or it is a clone's.
    case order(String)
    /// The host has reported that the cluster has every write of this data. It renames nothing otherwise.
    case proof(String)

    package var reason: String {
        switch self {
        case .order(let reason), .proof(let reason): reason
        }
    }
}

/// An operation on this machine. Commands run sequentially, and `stop` also interrupts the running
/// one.
package enum HostCommand: Codable, Hashable, Sendable {
    /// Reports `inspected`.
    case inspect
    /// Creates the CA and certificates, and starts a new datastore that cannot outlive the daemon
    /// or `deadline`. Reuses data of the same generation. Reports `founded` or `bootstrapFailed`.
    case found(
        HostIdentity, generation: UInt32, deadline: BootInstant, source: BootstrapSource = .empty)
    /// Lets the running datastore live until the renewed deadline. No report.
    case extendDeadline(BootInstant)
    /// Records on disk that READY is certified, then lets the datastore outlive the daemon. Reports
    /// only a failure (`exited`).
    case release(ClusterIdentity)
    /// Stops the datastore. No report.
    case stop(reason: String)
    /// Renames, but never deletes, the data of `generation`, and logs why. Reports `dataSetAside`.
    case setAside(generation: UInt32, DiscardGrounds)
    /// Stops a datastore that this mesh did not bootstrap, and renames its data. A founder keeps a
    /// copy to start from. Reports `dataSetAside`.
    case adopt(isFounder: Bool)
    /// Creates a signing request, and a key if there is none. Reports `requestMade` or `failed`.
    case makeRequest(HostIdentity)
    /// Serves one joiner. Reports `admitted`, `postponed`, `refused` or `mustConfirm`.
    case admit(Admission)
    /// Unseals the grant and starts as a new member. Reports `running` or `startFailed`.
    case startJoined(GrantDelivery)
    /// Unseals the grant and starts as an agent. Reports `running` or `startFailed`.
    case startAgent(GrantDelivery)
    /// Adopts the running datastore, or starts it with its existing data. `servers` are the servers
    /// that report ready. Reports `running`, `paused` or `startFailed`.
    case restartExisting(servers: [IPAddress] = [])
    /// Queries health, members and agents. `servers` are the servers that report ready. Reports
    /// `observed` or `unobservable`. With Kubernetes, also labels this machine's Node with `site`.
    case probe(servers: [IPAddress] = [], site: String? = nil, isSiteExplicit: Bool = false)
    /// Removes a member that never came up, unless it has become a voter. Reports `evicted`.
    case evict(memberID: UInt64)
    /// Removes a departing member or agent by name or address, and logs `reason`. Reports
    /// `expelled` or `failed`.
    case expel(HostIdentity, nonce: [UInt8], reason: String = "")
    /// Stops the datastore, renames its data and records that this machine has left. Reports
    /// `retired` or `failed`.
    case retire(generation: UInt32)
    /// Tries once to transfer the leadership. Reports `leaderMoved`, whatever the outcome.
    case moveLeader(LeaderMove)
    /// Follows a rotation of the servers' secret. If there ever was one, reports `secretSealed` for
    /// each recipient.
    case shareSecret([SecretRecipient])
    /// Considers another server's secret. No report.
    case acceptSecret([UInt8])
    /// Reports `stepTaken` or `failed`.
    case step(ChangeStep)
}

/// A member as the datastore itself lists it.
package struct DatastoreMember: Codable, Hashable, Sendable {
    package var id: UInt64
    /// etcd lists no name until the member has started once; see ``displayName``.
    package var name: String
    package var ipv4: IPAddress?
    package var isStarted: Bool
    package var isLearner: Bool

    package init(
        id: UInt64, name: String, ipv4: IPAddress?, isStarted: Bool, isLearner: Bool
    ) {
        self.id = id
        self.name = name
        self.ipv4 = ipv4
        self.isStarted = isStarted
        self.isLearner = isLearner
    }
}

/// A machine that uses the datastore, as the datastore itself lists it.
package struct DatastoreClient: Codable, Hashable, Sendable {
    package var name: String
    package var ipv4: IPAddress?

    package init(name: String, ipv4: IPAddress?) {
        self.name = name
        self.ipv4 = ipv4
    }
}

/// The result of a datastore probe.
package struct Observation: Codable, Hashable, Sendable {
    /// Whether the local endpoint responds and there is a leader.
    package var isHealthy: Bool
    package var members: [DatastoreMember]
    package var agents: [ClusterAgent]
    /// Agents that the datastore knows by name and address only.
    package var clients: [DatastoreClient]
    /// Whether this server would reject a new server, because it runs with a token that was rotated.
    package var rejectsServerToken: Bool = false
    /// Whether etcd rejects writes, because it has reached its quota.
    package var isFull: Bool = false
    /// Any other alarm of etcd. Only a server knows it.
    package var alarm: EtcdAlarm?
    /// The servers whose data no majority had at the last comparison. Only a server knows them.
    package var differingServers: [IPAddress] = []
    /// The ID of the latest ``LocalHistory/Start``. Only a server knows it.
    package var lastStart: UInt64?
    /// The address of the leader. Only a server knows it.
    package var leader: IPAddress?
    /// For each adopted or inherited Node, its name in ``members`` or ``clients``.
    package var adoptedNames: [String: String] = [:]
    package var own: OwnMachine = OwnMachine()

    package init(
        isHealthy: Bool, members: [DatastoreMember], agents: [ClusterAgent],
        clients: [DatastoreClient] = []
    ) {
        self.isHealthy = isHealthy
        self.members = members
        self.agents = agents
        self.clients = clients
    }
}

/// The datastore state found on this machine's disk.
package enum LocalDatastore: Codable, Hashable, Sendable {
    case none
    /// Bootstrapped here, but READY was not recorded.
    case bootstrapping(ClusterIdentity)
    /// A member of a certified cluster.
    case server(ClusterIdentity)
    case agent(ClusterIdentity)
    /// A datastore that this mesh did not bootstrap, with its CA hash.
    case foreign(caHash: Bytes32)
    /// This machine has left permanently.
    case retired
}

package enum StartFailure: String, Codable, Hashable, Sendable {
    /// Retry with the existing data.
    case transient
    /// The cluster has removed this member, and has all of its writes: archive the data and rejoin.
    case removed
    /// The grant could not be unsealed, is for another cluster or machine, or was never accepted.
    case badGrant
    /// The member's data is missing, rolled back or damaged, and the cluster has all of its writes:
    /// join again if the others have a quorum.
    case dataLost
    /// Nothing is wrong: a slow start is under way. Try again, as for `transient`.
    case inProgress
}

/// Why a datastore may not start with its present data. The raw values are stored.
package enum PauseKind: String, Codable, Hashable, Sendable {
    /// Until a restore succeeds or fails.
    case held
    /// Permanently, because a restore or a choice has replaced the data. The machine must rejoin.
    case outdated
    /// Until `cluster resume`, or until a restore succeeds.
    case requested
    /// The same, because a majority of the servers has other data.
    case damaged
}

/// Why a joiner must retry later.
package enum PostponeReason: UInt8, Codable, Hashable, Sendable, CaseIterable {
    case busy = 1
    /// Another member has not caught up yet.
    case anotherJoining = 2
    /// The datastore rejects membership changes while it is unhealthy.
    case unhealthy = 3
    /// All server slots are in use.
    case full = 4
    /// The contacted node is not, or no longer, a ready server.
    case notServing = 5
    /// The joiner's IPv4 address is not settled yet.
    case addressUnsettled = 6
    /// An unknown reason from a later release. Never sent.
    case other = 255

    package var text: String {
        switch self {
        case .busy: "the server is admitting another machine"
        case .anotherJoining: "another server has not caught up yet"
        case .unhealthy:
            "the datastore is not accepting new members right now; the server logs the cause"
        case .full: "all server slots are in use"
        case .notServing: "the contacted machine is not a ready server"
        case .addressUnsettled: "this machine's IPv4 address is not settled yet"
        case .other:
            "the server runs a newer release and postponed the request; check that machine for "
                + "the reason"
        }
    }
}

package enum JoinRejectionReason: UInt8, Error, Codable, Hashable, Sendable, CaseIterable {
    case wrongCluster = 1
    /// Another live member has the joiner's address.
    case addressInUse = 2
    case badRequest = 3
    /// The joiner requests the server role, but was not made a voter with the admin key.
    case notNamed = 4
    /// The access policy does not list the joiner for the role that it requests.
    case deniedByPolicy = 6
    /// An unknown reason from a later release. Never sent.
    case other = 255

    package var text: String {
        switch self {
        case .wrongCluster: "the server belongs to another cluster"
        case .addressInUse: "another member of the datastore has this machine's address"
        case .badRequest: "the server rejected the certificate request"
        case .notNamed:
            "only voters can become servers in this mesh; run `edgevpn-swift token voter ID` with "
                + "the admin key"
        case .deniedByPolicy:
            "the access policy does not allow this machine's role; add one of its groups to "
                + "cluster.servers or cluster.agents"
        case .other:
            "the server runs a newer release and rejected the request; upgrade this machine to "
                + "see the reason"
        }
    }
}

/// The result of a command, or an unsolicited event.
package enum HostReport: Codable, Hashable, Sendable {
    case inspected(LocalDatastore)
    /// `facts` are the values to certify with READY.
    case founded(ClusterIdentity, facts: BootstrapFacts = BootstrapFacts())
    case bootstrapFailed(generation: UInt32, reason: FailureCause)
    case dataSetAside
    case requestMade([UInt8])
    case admitted(joiner: NodeID, nonce: [UInt8], role: DatastoreRole, sealed: [UInt8])
    case postponed(joiner: NodeID, nonce: [UInt8], PostponeReason)
    case refused(joiner: NodeID, nonce: [UInt8], JoinRejectionReason)
    /// A started member has the joiner's name. Only the joiner can confirm that it is lost.
    case mustConfirm(joiner: NodeID, nonce: [UInt8], memberID: UInt64)
    case running(ClusterIdentity, DatastoreRole)
    case startFailed(StartFailure, reason: FailureCause)
    /// The datastore stays stopped on purpose.
    case paused(PauseKind, reason: String)
    /// What the running command is waiting for. Its result follows later.
    case stillStarting(reason: String)
    case observed(Observation)
    case unobservable(reason: FailureCause)
    case evicted(memberID: UInt64)
    case expelled(NodeID, nonce: [UInt8])
    case retired
    case leaderMoved
    /// `obstacle` is the pod that a drain still waits for.
    case stepTaken(obstacle: String?)
    case secretSealed([UInt8], for: NodeID)
    /// A command without a more specific failure report failed.
    case failed(reason: FailureCause)
    /// The datastore process exited unexpectedly.
    case exited(reason: FailureCause)
}

extension HostCommand {
    package var isProbe: Bool {
        if case .probe = self { true } else { false }
    }
}
