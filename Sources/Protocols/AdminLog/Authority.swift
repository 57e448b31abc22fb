import MeshBase

/// Decides from the owner's entries and the checkpoints which other entries are valid, joins excepted.
struct Authority {
    let owner: NodeID
    private(set) var appointed: Set<NodeID> = []
    /// For each dismissed key, the entries that every dismissal lists.
    private(set) var dismissals: [NodeID: Set<Bytes32>] = [:]
    /// The entries that every transfer to the owner lists.
    private var inherited: Set<Bytes32>?
    private(set) var retirements: Retirements

    init(_ entries: [AdminEntry], owner: NodeID) {
        self.owner = owner
        retirements = Retirements([], owner: owner)
        for entry in entries where entry.signer == owner {
            switch entry.body {
            case .appoint(let admin):
                appointed.insert(admin)
            case .dismiss(let admin, let kept):
                dismissals[admin] = dismissals[admin]?.intersection(kept) ?? kept
            case .transfer(let transfer):
                inherited = inherited?.intersection(transfer.entries) ?? transfer.entries
            default:
                break
            }
        }
        retirements = Retirements(entries.filter(validates), owner: owner)
    }

    func validates(_ entry: AdminEntry) -> Bool { entry.join == nil && problem(with: entry) == nil }

    func problem(with entry: AdminEntry) -> AdminRejection? {
        signerProblem(with: entry) ?? (retirements.retires(entry) ? .retired : nil)
    }

    private func signerProblem(with entry: AdminEntry) -> AdminRejection? {
        if entry.signer == owner { return nil }
        if entry.body.isOwnerOnly { return .notOwner }
        if dismissals[entry.signer]?.contains(entry.hash) == false { return .dismissed }
        let isInherited = inherited?.contains(entry.hash) == true
        return appointed.contains(entry.signer) || isInherited ? nil : .notAdmin
    }

    /// Whether the owner signed or listed a valid entry, which exempts it from its signer's quota.
    func vouches(for entry: AdminEntry) -> Bool {
        isOwnersOrInherited(entry) || dismissals[entry.signer] != nil
    }

    func isOwnersOrInherited(_ entry: AdminEntry) -> Bool {
        entry.signer == owner || inherited?.contains(entry.hash) == true
    }
}
