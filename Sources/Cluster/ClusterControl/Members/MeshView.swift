import ClusterModel
import MeshBase

/// What this node knows about the other nodes: the bootstrap's outcome, the peers and their facts.
struct MeshView: Sendable {
    let configuration: ClusterConfiguration
    var bootstrapping = BootstrapSummary(phase: .none)
    /// All nodes of the mesh. The caller bounds the count.
    private(set) var peers: [NodeID: ClusterPeer] = [:]
    /// Nodes that the admin log revokes, which bounds the count. They are never peers.
    private(set) var revoked: Set<NodeID> = []
    /// Nodes that the admin log forgets, and that have not returned since.
    var forgotten: Set<NodeID> = []
    /// On a server, the node behind each datastore name; see ``MemberView/assignOwners()``.
    var owners: [String: NodeID] = [:]
    /// At most one per peer.
    private(set) var livenessPeriods: [NodeID: LivenessPeriod] = [:]
    /// One small fact per owner; the ledger bounds the owners.
    private(set) var roleFacts: [NodeID: RoleFact] = [:]
    private(set) var memberFacts: [NodeID: MemberListFact] = [:]
    /// The last member list that was current, once the datastore has worked in this run.
    var confirmedList: (cluster: ClusterIdentity?, members: [DatastoreMember])?
    /// The role preference and join obstacle that each node published.
    private(set) var joinStatuses: [NodeID: ClusterJoinStatus] = [:]
    private(set) var siteFacts: [NodeID: SiteFact] = [:]
    private(set) var scalingFacts: [NodeID: ScalingFact] = [:]
    private(set) var turnFacts: [NodeID: TurnFact] = [:]
    /// Derived from ``turnFacts``, because the node compares it after every event.
    private(set) var outOfService: Set<NodeID> = []
    /// From the admin log.
    var serverTarget: ServerTarget?
    /// The last target that the cluster is known to have reached.
    var reachedTarget: ServerTarget?
    private(set) var conflictAlarms = RateLimit()
    /// The CA hash of each node's datastore that this mesh did not bootstrap.
    private(set) var conflicts: [NodeID: Bytes32] = [:]
    /// When this run started. Peers may be undiscovered shortly afterward.
    var startedAt: BootInstant?
    /// The fallback for ``startedAt``, which is never set on a machine without a datastore.
    var firstStepAt: BootInstant?
    /// Whether the discovery period is not over, as of the last step.
    var isDiscovering: Bool = true
    var maintenance: AnnouncedMaintenance = AnnouncedMaintenance()
    var evidence: RosterEvidence = RosterEvidence()

    mutating func replacePeers(with list: [ClusterPeer], at now: BootInstant) {
        peers = Dictionary(list.map { ($0.id, $0) }, uniquingKeysWith: { _, last in last })
        for node in revoked where node != configuration.node { peers[node] = nil }
        updateLivenessPeriods(at: now)
    }

    mutating func replaceRevoked(with nodes: Set<NodeID>, at now: BootInstant) {
        revoked = nodes
        replacePeers(with: Array(peers.values), at: now)
    }

    private mutating func updateLivenessPeriods(at now: BootInstant) {
        livenessPeriods = livenessPeriods.filter { peers[$0.key] != nil }
        for (id, peer) in peers {
            let isOpen = livenessPeriods[id].map { $0.until == nil } ?? false
            if peer.isPresent, !isOpen { livenessPeriods[id] = LivenessPeriod(since: now) }
            if !peer.isPresent, isOpen { livenessPeriods[id]?.until = now }
        }
    }

    /// Stores a fact, or deletes it if `value` is `nil`. Returns `false` for an unknown key.
    mutating func storeFact(
        owner: NodeID, key: String, value: [UInt8]?, _ context: inout ClusterContext
    ) throws(DecodingFailure) -> Bool {
        switch key {
        case ClusterFactKey.role where value == []:
            roleFacts[owner] = nil
        case ClusterFactKey.role:
            roleFacts[owner] = try value.map(RoleFact.init(decoding:))
        case ClusterFactKey.members:
            memberFacts[owner] = try value.map(MemberListFact.init(decoding:))
        case ClusterFactKey.joinStatus:
            joinStatuses[owner] = try value.map(ClusterJoinStatus.init(decoding:))
        case ClusterFactKey.site:
            siteFacts[owner] = try value.map(SiteFact.init(decoding:))
        case ClusterFactKey.scaling:
            scalingFacts[owner] = try value.map(ScalingFact.init(decoding:))
        case ClusterFactKey.turn:
            turnFacts[owner] = try value.map(TurnFact.init(decoding:))
            if turnFacts[owner]?.isOutOfService == true {
                outOfService.insert(owner)
            } else {
                outOfService.remove(owner)
            }
        case ClusterFactKey.conflict:
            try storeConflict(owner, value, &context)
        default:
            return false
        }
        return true
    }

    /// - Parameter value: the 32-byte CA hash, or empty when the conflict is resolved.
    private mutating func storeConflict(
        _ owner: NodeID, _ value: [UInt8]?, _ context: inout ClusterContext
    ) throws(DecodingFailure) {
        guard let value, !value.isEmpty else {
            conflicts[owner] = nil
            return
        }
        guard let caHash = Bytes32(value) else { throw .field("authority") }
        guard conflicts.updateValue(caHash, forKey: owner) != caHash, owner != configuration.node
        else { return }
        // Any member can publish conflicts at any rate. `status` still shows suppressed alarms.
        guard conflictAlarms.spend(at: context.now.boot, interval: .seconds(60), burst: 16) else {
            return
        }
        context.act(.alarm(conflictText(owner, caHash)))
    }

    /// Describes the conflict on the node with the lowest ID; empty if there is none.
    var conflictText: String {
        let certified = bootstrapping.readyCluster?.caHash
        let owners = conflicts.keys.sorted()
        guard let owner = owners.first(where: { conflicts[$0] != certified }),
            let caHash = conflicts[owner]
        else { return "" }
        return conflictText(owner, caHash)
    }

    private func conflictText(_ owner: NodeID, _ caHash: Bytes32) -> String {
        let name = peers[owner].map { "\($0.hostname) (\(owner.short))" } ?? owner.short
        return "\(name) runs a datastore that this mesh did not bootstrap (CA \(caHash))"
    }

    /// Whether this node participates in the cluster.
    var isParticipating: Bool {
        configuration.kind != .none && configuration.role != .none
    }

    /// The target number of servers: the owner's, the value certified with READY, or the policy's.
    var wantedServers: Int {
        serverTarget?.servers ?? bootstrapping.facts.servers ?? configuration.serverLimit
    }

    /// Whether the cluster has yet to reach the owner's number of servers.
    var isScaling: Bool { serverTarget != nil && serverTarget != reachedTarget }

    /// Whether another machine has already joined the certified cluster. If so, the founder has
    /// released it, and uncertified local data means that the disk was rolled back. Starting that
    /// data would create a second, single-server cluster.
    func hasOtherMembers(_ cluster: ClusterIdentity) -> Bool {
        roleFacts.contains { $0.key != configuration.node && $0.value.cluster == cluster }
    }
}

extension MeshView {
    var siteMap: SiteMap { SiteMap(facts: siteFacts, hostnames: peers.mapValues(\.dnsLabel)) }
}
