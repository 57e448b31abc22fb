import AdminLog
import Cryptography
import MeshBase
import Testing

/// Three partitioned sites run commands on their own views, while a thief creates identities and
/// repeats use numbers.
private struct History {
    var random: SeededGenerator
    var sites = [Site(), Site(), Site()]
    var nodes: [NodeID: Credential] = [:]
    var keys: [NodeID: SigningKey] = [:]
    var owners = [root]
    var entries: [AdminEntry] = []
    /// For each revocation, the members that its signer knew.
    var known: [AdminEntry: Set<NodeID>] = [:]
    /// For each secret's hash, the nodes that a site would have sent the secret to.
    var holders: [Bytes32: Set<NodeID>] = [:]

    init(seed: Int) throws {
        random = SeededGenerator(seed: UInt64(seed))
        for name in ["a", "b", "c", "d", "e", "f"] { _ = addNode(name, .token) }
        entries = try [adminX, adminY].map { try sign(.appoint($0.publicKey), by: root) }
        for index in sites.indices { sites[index].merge(entries) }
        for step in 0..<Int.random(in: 8...36, using: &random) {
            try perform(step, at: Int.random(in: 0..<3, using: &random))
            for site in sites {
                guard let rotation = site.state.rotation else { continue }
                holders[rotation.secretHash, default: []].formUnion(members(site.state).keys)
            }
        }
    }

    func members(_ state: AdminState) -> [NodeID: Credential] {
        nodes.filter { state.status(of: $0.key, credential: $0.value) == .member }
    }

    private mutating func addNode(_ name: String, _ credential: Credential) -> NodeID {
        let key = key(name)
        (nodes[key.publicKey], keys[key.publicKey]) = (credential, key)
        return key.publicKey
    }

    private mutating func pick<Element>(_ elements: [Element]) -> Element? {
        elements.randomElement(using: &random)
    }

    private mutating func perform(_ step: Int, at index: Int) throws {
        let state = sites[index].state
        let owner = try #require(owners.first { $0.publicKey == state.owner })
        let signer = sites[index].signer(pick([owner, adminX, adminX, adminY]) ?? owner)
        let members = members(state)
        let member = pick(members.keys.sorted())
        let fresh = secret("secret \(step)")
        var command: AdminCommand?
        switch Int.random(in: 0..<15, using: &random) {
        case 0...2:
            let offered = (pick(sites)?.log.exportedEntries ?? [])
            sites[index].merge(offered.filter { _ in Int.random(in: 0..<5, using: &random) > 0 })
        case 3: _ = addNode("minted \(step)", .token)
        case 4:
            command = try? signer.invite(
                issuer: node("issuer \(step)"), uses: 2, lifetime: nil,
                sponsors: Set([member].compactMap { $0 }))
        case 5, 6:
            guard let invitation = pick(state.invitations.values.sorted { $0.hash < $1.hash }),
                let sponsor = invitation.terms.sponsors.keys.first.flatMap({ keys[$0] })
            else { return }
            let use = InvitationUse(
                invitation: invitation.hash, number: .random(in: 0...2, using: &random),
                node: addNode("invited \(step)", invitation.credential))
            command = AdminCommand(entries: [try sign(.join(use), by: sponsor)])
        case 7, 8:
            let victim = members.filter { $0.key == member }
            command = try? signer.revoke(victim, keeping: members, secret: fresh)
            if let entry = command?.entries.first { known[entry] = Set(members.keys) }
        case 9: command = try? signer.rotate(to: fresh)
        case 10, 11: command = try? signer.setPolicy([UInt8(step)])
        case 12: command = try? signer.admit(Set([pick(nodes.keys.sorted())].compactMap { $0 }))
        case 13:
            let omitted = state.history.filter { _ in Int.random(in: 0..<5, using: &random) == 0 }
            command = try? sites[index].signer(owner).dismiss(
                adminX.publicKey, omitting: Set(omitted.map(\.hash)), keeping: members,
                secret: fresh)
        default:
            guard owner.publicKey == owners.last?.publicKey, Bool.random(using: &random) else {
                return
            }
            let next = key("owner \(step)")
            owners.append(next)
            command = try sites[index].signer(next).takeOwnership(
                from: owner, keeping: [], appointing: [adminY.publicKey], secret: fresh)
        }
        entries += command?.entries ?? []
        sites[index].merge(command?.entries ?? [])
    }
}

@Suite("Properties of the admin log over seeded histories")
struct PropertyTests {
    private static let seeds = 0..<150

    @Test("Every order and grouping of the same entries gives the same state, also after a restart")
    func stateIsOrderIndependent() throws {
        for seed in Self.seeds.prefix(60) {
            var history = try History(seed: seed)
            let owner = try #require(history.owners.last).publicKey
            let expected = AdminState(entries: history.entries, owner: owner)
            for var site in history.sites.prefix(1) + [Site(), Site()] {
                // Peers offer a rejected entry again after the log has changed.
                var hasChanged = true
                while hasChanged {
                    hasChanged = false
                    var rest = history.entries.shuffled(using: &history.random)[...]
                    while !rest.isEmpty {
                        let count = Int.random(in: 1...6, using: &history.random)
                        if !site.merge(Array(rest.prefix(count))).added.isEmpty {
                            hasChanged = true
                        }
                        rest = rest.dropFirst(count)
                    }
                }
                for state in [site.state, try site.restarted().state] {
                    try #require(state == expected, "seed \(seed)")
                    try #require(
                        history.members(state) == history.members(expected), "seed \(seed)")
                    try #require(state.invitations == expected.invitations, "seed \(seed)")
                    try #require(state.policy == expected.policy, "seed \(seed)")
                    try #require(state.rotation == expected.rotation, "seed \(seed)")
                }
            }
        }
    }

    @Test("Revocations, dismissals and rotations keep their guarantees in every history")
    func guarantees() throws {
        var counts: [String: Int] = [:]
        for seed in Self.seeds {
            let history = try History(seed: seed)
            let owner = try #require(history.owners.last)
            let state = AdminState(entries: history.entries, owner: owner.publicKey)
            let members = history.members(state)
            for (entry, known) in history.known where state.entries[entry.hash] != nil {
                guard case .revoke(let victims, _) = entry.body else { continue }
                let held = Set([.token] + victims.compactMap { history.nodes[$0] })
                let mintable = Set(members.filter { held.contains($0.value) }.keys)
                try #require(victims.isDisjoint(with: members.keys), "lock-out, seed \(seed)")
                try #require(mintable.isSubset(of: known.union(state.admitted)), "seed \(seed)")
                counts["revocations", default: 0] += 1
            }
            for entry in state.history {
                guard case .dismiss(let admin, let kept) = entry.body else { continue }
                let valid = state.history.filter { $0.signer == admin }.map(\.hash)
                try #require(kept.isSuperset(of: valid), "dismissal, seed \(seed)")
                counts["dismissals", default: 0] += 1
            }
            if let rotation = state.rotation {
                let lockedOut = history.nodes.filter {
                    members[$0.key] == nil
                        && (state.revoked.contains($0.key) || state.closings[$0.value] != nil)
                }
                let holders = history.holders[rotation.secretHash] ?? []
                try #require(holders.isDisjoint(with: lockedOut.keys), "secret, seed \(seed)")
                counts["secrets", default: 0] += 1
            }
            let junk = try Self.junk(history, state)
            let withJunk = AdminState(entries: history.entries + junk, owner: owner.publicKey)
            try #require(withJunk == state, "dead key, seed \(seed)")
            let pending = Set(history.nodes.keys).subtracting(members.keys)
                .subtracting(state.revoked)
            let admitted = AdminState(
                entries: history.entries + [try sign(.admit(pending), by: owner)],
                owner: owner.publicKey)
            try #require(pending.isSubset(of: history.members(admitted).keys), "seed \(seed)")
            counts["readmissions", default: 0] += pending.count
            counts["transfers", default: 0] += history.owners.count - 1
        }
        #expect(counts.count == 5 && counts.values.allSatisfy { $0 >= 20 }, "\(counts)")
    }

    /// Entries of previous owners, dismissed admins and sponsors that lost their right.
    private static func junk(_ history: History, _ state: AdminState) throws -> [AdminEntry] {
        let dead =
            history.owners.dropLast() + [adminX].filter { state.dismissed.contains($0.publicKey) }
        let bodies: [AdminBody] = [
            .revoke(Set(history.nodes.keys), closing: [:]), .admit(Set(history.nodes.keys)),
            .policy(version: .max, content: []), .dismiss(adminY.publicKey, keeping: []),
            .rotate(
                SecretRotation(version: .max, secretHash: .zero, digest: state.revocationDigest)),
        ]
        var junk = try dead.flatMap { key in try bodies.map { try sign($0, by: key) } }
        for invitation in state.invitations.values {
            for sponsor in invitation.terms.sponsors.keys
            where state.revoked.contains(sponsor) || state.dismissed.contains(invitation.admin) {
                let use = InvitationUse(invitation: invitation.hash, number: 1, node: node("new"))
                junk.append(try sign(.join(use), by: try #require(history.keys[sponsor])))
            }
        }
        return junk
    }
}
