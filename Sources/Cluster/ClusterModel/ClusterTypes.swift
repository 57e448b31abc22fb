import Cryptography
import MeshBase
import NetAddress

/// The role that the operator configured (`--role`).
package enum RolePreference: UInt8, Codable, Hashable, Sendable, CaseIterable {
    /// A server while slots are free, otherwise an agent.
    case auto = 0
    /// Waits for a free server slot instead of becoming an agent.
    case server = 1
    /// Never bootstraps the cluster or stores a replica.
    case agent = 2
    /// Mesh only.
    case none = 3
}

/// A machine's role in the datastore.
package enum DatastoreRole: UInt8, Codable, Hashable, Sendable {
    case server = 1
    case agent = 2
}

/// Settings that are fixed while the daemon runs.
package struct ClusterConfiguration: Hashable, Sendable {
    package var kind: DatastoreKind
    package var role: RolePreference
    package var node: NodeID
    package var staticPublicKey: StaticPublicKey
    /// The target number of servers (S in the bootstrap policy).
    package var serverLimit: Int
    package var hostname: String
    /// The DNS zone of the mesh, without a leading dot: `mesh.internal`.
    package var zone: String

    package init(
        kind: DatastoreKind, role: RolePreference, node: NodeID, staticPublicKey: StaticPublicKey,
        serverLimit: Int, hostname: String, zone: String
    ) {
        self.kind = kind
        self.role = role
        self.node = node
        self.staticPublicKey = staticPublicKey
        self.serverLimit = serverLimit
        self.hostname = hostname
        self.zone = zone
    }
}

/// A node as the coordinator sees it, including the local node.
package struct ClusterPeer: Hashable, Sendable {
    package var id: NodeID
    package var staticKey: StaticPublicKey
    /// `nil` while the address is unclaimed or contested: such a machine gets no join grant.
    package var ipv4: IPAddress?
    package var ipv6: IPAddress
    /// The configured hostname, which need not be unique.
    package var hostname: String
    /// Its name in the mesh's zone.
    package var dnsLabel: String
    /// A hint for choosing a server to contact. It grants no access.
    package var isAlive: Bool
    /// Whether ``isAlive`` was observed since this node started. Until then a peer counts as alive.
    package var isObserved: Bool
    /// Whether it may become a server. In bootstrap mode `voters`, only nodes designated with the
    /// admin key may; in other modes, all may. The access policy can restrict it further.
    package var mayServe: Bool
    /// The roles that the access policy does not allow it.
    package var deniedRoles: Set<DatastoreRole> = []
    /// The nodes that it replaces, because it runs on their hardware or an admin has decided so.
    package var predecessors: Set<NodeID> = []

    package init(
        id: NodeID, staticKey: StaticPublicKey, ipv4: IPAddress?, ipv6: IPAddress,
        hostname: String, dnsLabel: String? = nil, isAlive: Bool, isObserved: Bool = true,
        mayServe: Bool = true
    ) {
        self.id = id
        self.staticKey = staticKey
        self.ipv4 = ipv4
        self.ipv6 = ipv6
        self.hostname = hostname
        self.dnsLabel = dnsLabel ?? hostname
        self.isAlive = isAlive
        self.isObserved = isObserved
        self.mayServe = mayServe
    }

    package var isPresent: Bool { isAlive && isObserved }

    package mutating func deny(_ roles: Set<DatastoreRole>) {
        deniedRoles = roles
        if roles.contains(.server) { mayServe = false }
    }

    /// Narrows a requested role to those that the peer may have.
    package func permitted(_ requested: RolePreference) -> Result<
        RolePreference, JoinRejectionReason
    > {
        let isServer = mayServe && requested != .agent
        let isAgent = !deniedRoles.contains(.agent) && requested != .server
        if isServer { return .success(isAgent ? requested : .server) }
        if isAgent { return .success(.agent) }
        let isNotVoter = requested != .agent && !deniedRoles.contains(.server)
        return .failure(isNotVoter ? .notNamed : .deniedByPolicy)
    }
}

/// Identifies a cluster by the generation of its claim and the CA hash in the certified outcome.
package struct ClusterIdentity: Codable, Hashable, Sendable {
    package var generation: UInt32
    package var caHash: Bytes32

    package init(generation: UInt32, caHash: Bytes32) {
        self.generation = generation
        self.caHash = caHash
    }
}

/// The data with which a founder begins.
package enum BootstrapSource: String, Codable, Hashable, Sendable {
    case empty
    /// A backup that was unpacked on this machine.
    case backup
    /// The K3s that ran on this machine before a node managed it.
    case existing
}

/// The bootstrap consensus state that the coordinator needs.
package struct BootstrapSummary: Hashable, Sendable {
    package enum Phase: String, Hashable, Sendable {
        case none, refused, waiting, claiming, starting, ready, fenced, alarm
    }

    package var phase: Phase
    package var generation: UInt32
    /// The owner of this generation's certified claim.
    package var owner: NodeID?
    /// The owner's deadline while `starting`. The datastore must not run past it.
    package var startDeadline: BootInstant?
    /// Present when `ready` is certified.
    package var caHash: Bytes32?
    /// The facts certified with `ready`.
    package var facts: BootstrapFacts
    package var isOwner: Bool
    /// Whether the operator chose between two certified clusters of this generation.
    package var isChosen = false
    /// Set on the machine that the owner key has appointed as this generation's founder.
    package var appointedSource: BootstrapSource?
    /// A human-readable status.
    package var reason: String

    package init(
        phase: Phase, generation: UInt32 = 0, owner: NodeID? = nil,
        startDeadline: BootInstant? = nil, caHash: Bytes32? = nil,
        facts: BootstrapFacts = BootstrapFacts(), isOwner: Bool = false, reason: String = ""
    ) {
        self.phase = phase
        self.generation = generation
        self.owner = owner
        self.startDeadline = startDeadline
        self.caHash = caHash
        self.facts = facts
        self.isOwner = isOwner
        self.reason = reason
    }

    /// The cluster certified as ready, if any.
    package var readyCluster: ClusterIdentity? {
        guard phase == .ready, let caHash else { return nil }
        return ClusterIdentity(generation: generation, caHash: caHash)
    }
}

/// A datastore member, for status output.
package struct ClusterMember: Hashable, Sendable {
    package var name: String
    /// The node that runs the member, if its address or name is known.
    package var node: NodeID?
    package var ipv4: IPAddress?
    package var isVoter: Bool
    package var isStarted: Bool

    package init(name: String, node: NodeID?, ipv4: IPAddress?, isVoter: Bool, isStarted: Bool) {
        self.name = name
        self.node = node
        self.ipv4 = ipv4
        self.isVoter = isVoter
        self.isStarted = isStarted
    }
}

/// A machine that uses the datastore as a client.
package struct ClusterAgent: Codable, Hashable, Sendable {
    package var name: String
    package var node: NodeID

    package init(name: String, node: NodeID) {
        self.name = name
        self.node = node
    }
}

/// What `cluster status` prints.
package struct ClusterView: Hashable, Sendable {
    /// The API publishes the raw values, in this order.
    package enum Phase: String, Codable, Hashable, Sendable, CaseIterable {
        /// `--cluster none`.
        case none
        /// The mesh works, but bootstrap is not allowed; `reason` has the fix.
        case refused
        case waiting, claiming, starting
        /// This node bootstrapped the cluster, and the outcome is certified.
        case ready
        case joining
        /// This node joined a cluster that another node bootstrapped.
        case joined
        /// This node lost its right to bootstrap and stopped its datastore.
        case fenced
        case alarm
    }

    package var phase: Phase
    /// This machine's role; `nil` if it is undecided or has not joined.
    package var role: DatastoreRole?
    /// Whether the datastore was observed to work since it started, with this machine as a member.
    package var isServing: Bool
    /// Sorted by name.
    package var members: [ClusterMember]
    /// Sorted by name.
    package var agents: [ClusterAgent]
    /// A human-readable description of the current step and what it is waiting for.
    package var reason: String
    /// Whether the address is in a certificate, after which it must not change.
    package var isAddressFixed: Bool
    /// Whether this machine evicts its pods before it leaves or rejoins.
    package var isDraining: Bool = false
    /// The findings, most severe first. The caller, which knows peer liveness, fills them in.
    package var findings: [Diagnostic] = []

    package init(
        phase: Phase, role: DatastoreRole?, isServing: Bool, members: [ClusterMember],
        agents: [ClusterAgent], reason: String, isAddressFixed: Bool, findings: [Diagnostic] = []
    ) {
        self.phase = phase
        self.role = role
        self.isServing = isServing
        self.members = members
        self.agents = agents
        self.reason = reason
        self.isAddressFixed = isAddressFixed
        self.findings = findings
    }
}

/// A side effect that the coordinator requests. The caller executes actions in order.
package enum ClusterAction: Hashable, Sendable {
    /// Run off the control thread; the outcome returns through `hostReported`.
    case host(HostCommand)
    /// A message of at most 1,200 bytes for the coordinator of `to`; it may be lost.
    case send(to: NodeID, [UInt8])
    /// A fact for the ledger bucket `cluster`; never a secret. Every node receives it through
    /// `factChanged`.
    case publish(key: String, value: [UInt8])
    /// The founder's datastore is healthy: propose `outcome = ready` with this hash and these
    /// facts.
    case bootstrapReady(caHash: Bytes32, facts: BootstrapFacts)
    /// The founder's datastore failed to start.
    case bootstrapFailed(reason: String)
    /// A problem that needs an operator.
    case alarm(String)
    /// A message or fact was rejected and had no effect.
    case dropped(ClusterDropReason)
}

package typealias ClusterContext = CoreContext<Now, ClusterAction>

package enum ClusterDropReason: String, Hashable, Sendable {
    case malformed, unknownSender, notTakingPart, unexpected, contestedName
}
