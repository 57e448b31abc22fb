import Cryptography
import MeshBase

/// The result of evaluating a set of entries for one owner. The order of the entries has no effect.
///
/// This file applies the rules of docs/development/protocols/admin-log.md, and
/// AdminState+Queries.swift answers questions about nodes.
package struct AdminState: Hashable, Sendable {
    package let owner: NodeID
    /// The valid entries by hash.
    package private(set) var entries: [Bytes32: AdminEntry] = [:]
    /// Identifies the owner and the valid entries, and therefore the whole state.
    package private(set) var digest = Bytes32.zero
    /// Identifies the valid `revoke`, `dismiss` and `transfer` entries. A rotation must carry it.
    package private(set) var revocationDigest = Bytes32.zero

    /// The keys that the owner appointed and has not dismissed.
    package private(set) var admins: Set<NodeID> = []
    package private(set) var dismissed: Set<NodeID> = []
    package private(set) var revoked: Set<NodeID> = []
    package private(set) var admitted: Set<NodeID> = []
    /// For each closed credential, the nodes that every closing lists.
    package private(set) var closings: [Credential: Set<NodeID>] = [:]
    /// The valid invitations, open or not, by the hash of their entry.
    package private(set) var invitations: [Bytes32: Invitation] = [:]
    /// The current rotation. Without one, nodes use the token's discovery secret.
    package private(set) var rotation: SecretRotation?
    package private(set) var policy: SignedPolicy?
    /// For each retired machine, the last ledger version that does not count as its return.
    package private(set) var forgotten: [NodeID: UInt64] = [:]
    /// The forgotten machines that each machine replaces.
    package private(set) var predecessors: [NodeID: Set<NodeID>] = [:]
    /// The revoked machines that were in the cluster.
    package private(set) var exposures: [NodeID: Exposure] = [:]
    private(set) var acknowledged: Set<NodeID> = []
    private(set) var assignments: [NodeID: GroupAssignment] = [:]
    package private(set) var grants: [NodeID: AccessGrant] = [:]
    package private(set) var serverCount: ServerCount?
    /// The `scale` entries that no owner signed. A transfer must not list them.
    private(set) var ignoredEntries: Set<Bytes32> = []
    /// The objects of previous owners that still count. `nil` if ownership was never transferred.
    package private(set) var keptObjects: Set<Bytes32>?

    /// The hashes of the `invite` entries of each issuer, ascending.
    private(set) var invitationsByIssuer: [NodeID: [Bytes32]] = [:]
    private(set) var highestRotationVersion: UInt64 = 0
    let retirements: Retirements
    private var hashes = SortedHashes([])

    /// Evaluates `candidates`, whose signatures the caller has verified.
    package init(entries candidates: [AdminEntry] = [], owner: NodeID) {
        self.owner = owner
        let authority = Authority(candidates, owner: owner)
        retirements = authority.retirements
        for entry in candidates where authority.validates(entry) { entries[entry.hash] = entry }
        dismissed = Set(authority.dismissals.keys)
        admins = authority.appointed.subtracting(dismissed)

        // In ascending order, the first of two entries with the same version is the winner.
        let valid = entries.values.sorted { $0.hash < $1.hash }
        hashes = SortedHashes(entries.keys)
        var revocations = SortedHashes([])
        for entry in valid {
            switch entry.body {
            case .revoke, .dismiss, .transfer: revocations.insert(entry.hash)
            default: break
            }
        }
        revocationDigest = sha256(signedBytes("admin revocations", [], revocations.bytes))
        for entry in valid { apply(entry, authority) }
        exposures = exposures.filter { [revoked] in revoked.contains($0.key) }
        for (hash, invitation) in invitations {
            invitations[hash]?.isOpen =
                closings[invitation.credential] == nil && !dismissed.contains(invitation.admin)
        }
        add(joins: candidates)
    }

    private mutating func apply(_ entry: AdminEntry, _ authority: Authority) {
        switch entry.body {
        case .transfer(let transfer):
            keptObjects = keptObjects?.intersection(transfer.objects) ?? transfer.objects
        case .invite(let terms):
            invitations[entry.hash] = Invitation(
                hash: entry.hash, admin: entry.signer, terms: terms,
                retiredUses: retirements.uses(of: entry))
            invitationsByIssuer[terms.issuer, default: []].append(entry.hash)
        case .admit(let nodes):
            admitted.formUnion(nodes)
        case .revoke(let nodes, let closed):
            revoked.formUnion(nodes)
            closings.merge(closed) { $0.intersection($1) }
        case .rotate(let candidate):
            highestRotationVersion = max(highestRotationVersion, candidate.version)
            guard candidate.digest == revocationDigest else { return }
            if let rotation, rotation.version >= candidate.version { return }
            rotation = candidate
        case .policy(let version, let content):
            if let policy, policy.version >= version { return }
            policy = SignedPolicy(hash: entry.hash, version: version, content: content)
        case .forget(let node, let version):
            forgotten[node] = max(version, forgotten[node] ?? 0)
        case .replace(let node, let successor):
            predecessors[successor, default: []].insert(node)
        case .expose(let node, let exposure):
            if exposures[node]?.wasServer != true { exposures[node] = exposure }
        case .acknowledge(let nodes):
            acknowledged.formUnion(nodes)
        case .assign(let node, let assignment):
            if let known = assignments[node], known.version >= assignment.version { return }
            assignments[node] = assignment
        case .grant(let node, let grant):
            if let known = grants[node], known.version >= grant.version { return }
            grants[node] = grant
        case .scale where !authority.isOwnersOrInherited(entry):
            ignoredEntries.insert(entry.hash)
        case .scale(let servers):
            if let serverCount, serverCount.version >= servers.version { return }
            serverCount = servers
        case .appoint, .dismiss, .join, .names, .checkpoint, .unknown:
            break
        }
    }

    /// Adds the valid joins among `candidates`. A join affects no entry but another join with its
    /// use number, so nothing else is evaluated again.
    mutating func add(joins candidates: [AdminEntry]) {
        var needsSorting = candidates.count > SortedHashes.insertionLimit
        for entry in candidates {
            guard let use = entry.join, problem(with: use, in: entry) == nil else { continue }
            if let loser = invitations[use.invitation]?.record(use, hash: entry.hash) {
                (entries[loser], needsSorting) = (nil, true)
            }
            entries[entry.hash] = entry
            if !needsSorting { hashes.insert(entry.hash) }
        }
        if needsSorting { hashes = SortedHashes(entries.keys) }
        digest = sha256(signedBytes("admin state", owner.bytes.bytes, hashes.bytes))
    }

    /// Why a join cannot be added.
    func problem(with use: InvitationUse, in entry: AdminEntry) -> AdminRejection? {
        guard let invitation = invitations[use.invitation] else { return .unknownInvitation }
        guard invitation.terms.useNumbers(of: entry.signer).contains(Int(use.number)) else {
            return .notSponsor
        }
        guard !revoked.contains(entry.signer) else { return .sponsorRevoked }
        guard invitation.isOpen else { return .invitationClosed }
        guard !invitation.retiredUses.contains(Int(use.number)) else { return .retired }
        if let winner = invitation.joins[use.number], winner.hash <= entry.hash { return .useTaken }
        return nil
    }

    package static func == (lhs: AdminState, rhs: AdminState) -> Bool { lhs.digest == rhs.digest }

    package func hash(into hasher: inout Hasher) { hasher.combine(digest) }
}

/// The access policy that is in force.
package struct SignedPolicy: Hashable, Sendable {
    /// The hash of the `policy` entry.
    package let hash: Bytes32
    package let version: UInt64
    package let content: [UInt8]
}

/// A valid `invite` entry and its valid joins.
package struct Invitation: Hashable, Sendable {
    struct Join: Hashable, Sendable {
        let hash: Bytes32
        let node: NodeID
    }

    /// The hash of the `invite` entry.
    package let hash: Bytes32
    package let admin: NodeID
    package let terms: InvitationTerms
    /// The uses whose joins a checkpoint has retired. They cannot be granted again.
    let retiredUses: RangeSet<Int>
    /// Whether it is neither closed nor from a dismissed admin. It may have expired or be used up.
    package fileprivate(set) var isOpen = true
    private(set) var joins: [UInt16: Join] = [:]
    private var joinCounts: [NodeID: Int] = [:]

    fileprivate init(
        hash: Bytes32, admin: NodeID, terms: InvitationTerms, retiredUses: RangeSet<Int>
    ) {
        self.hash = hash
        self.admin = admin
        self.terms = terms
        self.retiredUses = retiredUses
    }

    var part: Checkpoint.Part { Checkpoint.Part(issuer: terms.issuer, entry: hash) }

    package var credential: Credential { .invitation(issuer: terms.issuer) }

    /// The nodes with a valid join. Empty once the invitation is closed.
    package var joined: Set<NodeID> { Set(joinCounts.keys) }

    func hasJoined(_ node: NodeID) -> Bool { joinCounts[node] != nil }

    /// Returns the hash of the join that had the use number before.
    fileprivate mutating func record(_ use: InvitationUse, hash: Bytes32) -> Bytes32? {
        joinCounts[use.node, default: 0] += 1
        guard let loser = joins.updateValue(Join(hash: hash, node: use.node), forKey: use.number)
        else { return nil }
        joinCounts[loser.node] = joinCounts[loser.node].flatMap { $0 > 1 ? $0 - 1 : nil }
        return loser.hash
    }
}

/// A set of hashes that keeps its concatenation ready for hashing.
private struct SortedHashes: Sendable {
    private var hashes: [Bytes32] = []
    private(set) var bytes: [UInt8] = []

    /// An insertion moves half of the set, so more than this many are cheaper to sort.
    static let insertionLimit: Int = 256

    init(_ unsorted: some Sequence<Bytes32>) {
        hashes = unsorted.sorted()
        bytes = hashes.flatMap(\.bytes)
    }

    mutating func insert(_ hash: Bytes32) {
        let index = hashes.partitioningIndex { $0 >= hash }
        hashes.insert(hash, at: index)
        bytes.insert(contentsOf: hash.bytes, at: 32 * index)
    }
}
