import MeshBase

/// What the checkpoints of a log retire together.
///
/// A checkpoint applies to the entries of its own signer. Only the owner's also applies to the
/// invitations of other keys, because a dismissal cannot bring back what a thief has discarded.
struct Retirements: Sendable {
    private let owner: NodeID
    /// The union of each signer's checkpoints.
    private(set) var bySigner: [NodeID: Checkpoint] = [:]
    private var newest: [NodeID: AdminEntry] = [:]
    /// The highest versions of each signer.
    private(set) var latest: [NodeID: (policy: UInt64, rotation: UInt64)] = [:]
    private var policies: [Bytes32: AdminEntry] = [:]

    /// - Parameter entries: the entries whose signers have the authority for them.
    init(_ entries: some Sequence<AdminEntry>, owner: NodeID) {
        self.owner = owner
        for entry in entries {
            let known = latest[entry.signer] ?? (0, 0)
            switch entry.body {
            case .policy(let version, _):
                latest[entry.signer] = (max(known.policy, version), known.rotation)
                policies[entry.hash] = entry
            case .rotate(let rotation):
                latest[entry.signer] = (known.policy, max(known.rotation, rotation.version))
            case .checkpoint(let checkpoint):
                add(checkpoint, by: entry.signer)
                if let rival = newest[entry.signer], let version = rival.checkpoint?.version,
                    (version, entry.hash) >= (checkpoint.version, rival.hash)
                {
                    continue
                }
                newest[entry.signer] = entry
            default: break
            }
        }
    }

    mutating func add(_ checkpoint: Checkpoint, by signer: NodeID) {
        bySigner[signer, default: Checkpoint()].formUnion(checkpoint)
    }

    func newestCheckpoint(of signer: NodeID) -> Checkpoint? { newest[signer]?.checkpoint }

    /// A signer's highest version is never retired. A node that receives a checkpoint before the
    /// policy that follows would otherwise allow all traffic.
    func retires(_ entry: AdminEntry) -> Bool {
        guard !bySigner.isEmpty else { return false }
        let (own, latest) = (bySigner[entry.signer] ?? Checkpoint(), latest[entry.signer] ?? (0, 0))
        switch entry.body {
        case .policy(let version, _): return version < min(own.policyFloor, latest.policy)
        case .names(let policy, _):
            return own.policyFloor > 0 && policies[policy].map(retires) != false
        case .rotate(let rotation):
            return rotation.version < min(own.rotationFloor, latest.rotation)
        case .invite(let terms):
            return governing(entry).contains {
                $0.endedIssuers.contains(terms.issuer.bytes.prefix64)
            }
        case .checkpoint(let checkpoint):
            return newest[entry.signer] != entry
                && newestCheckpoint(of: entry.signer)?.covers(checkpoint) == true
        default: return false
        }
    }

    /// The retired use numbers of an `invite` entry.
    func uses(of entry: AdminEntry) -> RangeSet<Int> {
        guard case .invite(let terms) = entry.body else { return RangeSet() }
        let part = Checkpoint.Part(issuer: terms.issuer, entry: entry.hash)
        return governing(entry).reduce(RangeSet()) { $0.union($1.uses[part] ?? RangeSet()) }
            .intersection(RangeSet(0..<terms.uses))
    }

    /// What an entry costs of a quota. An invitation pays in advance for the joins that it may have.
    func charge(of entry: AdminEntry) -> Int {
        let own = max(entry.bytes.count, AdminLimits.minimumCharge)
        guard case .invite(let terms) = entry.body else { return own }
        return own + (terms.uses - uses(of: entry).size) * AdminLimits.minimumCharge
    }

    private func governing(_ entry: AdminEntry) -> [Checkpoint] {
        [entry.signer, owner].compactMap { bySigner[$0] }
    }
}
