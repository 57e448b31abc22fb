import Cryptography
import MeshBase

/// The entries of one command, for ``AdminLogInstance/submit(_:at:into:)``.
package struct AdminCommand: Sendable {
    package var entries: [AdminEntry]
    /// The new discovery secret, if the command has a `rotate` entry.
    package var secret: SecretBytes?

    package init(entries: [AdminEntry], secret: SecretBytes? = nil) {
        self.entries = entries
        self.secret = secret
    }
}

/// Why a command cannot be signed.
package enum AdminCommandProblem: Error, Hashable, Sendable, CustomStringConvertible {
    case notAdmin
    case notOwner
    /// The key is the owner's, or was dismissed.
    case keyNotFresh(NodeID)
    case unknownAdmin(NodeID)
    case unknownInvitation(NodeID)
    case nodeRevoked(NodeID)
    case invalidUses
    case invalidGroups
    case invalidLifetime
    case versionExhausted
    case tooLarge

    package var description: String {
        switch self {
        case .notAdmin: "this key is neither the mesh's owner nor an admin; use a current admin key"
        case .notOwner: "this key is not the mesh's owner key, which the command requires"
        case .keyNotFresh(let key): "key \(key.short) has been used in this mesh; use a new key"
        case .unknownAdmin(let key): "key \(key.short) is not an admin and has no valid entries"
        case .unknownInvitation(let issuer): "invitation \(issuer.short) is not in the admin log"
        case .nodeRevoked(let node):
            "node \(node.short) is revoked permanently; the machine needs a new identity"
        case .invalidUses:
            "an invitation needs 1 to \(AdminLimits.sponsors) sponsors, at least one use for "
                + "each sponsor, and at most \(AdminLimits.uses) uses"
        case .invalidGroups:
            "a machine can be given at most \(AdminLimits.groups) groups, each named with 1 to 63 "
                + "lowercase letters, digits, hyphens and underscores"
        case .invalidLifetime: "an invitation must be valid for at least one second"
        case .versionExhausted:
            "an entry has the highest possible version; dismiss the admin that signed it"
        case .tooLarge: "the entry would exceed \(AdminLimits.entrySize / 1_024) KiB"
        }
    }
}

/// Builds the entries of each command from the current state.
///
/// A revocation, closing, dismissal or transfer ends the current rotation. Those commands take a
/// fresh random `secret` and add the next rotation; with `nil`, nodes return to the token's secret.
package struct AdminSigner: Sendable {
    private let key: SigningKey
    private let meshID: [UInt8]
    private let state: AdminState
    private let now: WallTime

    /// How far a sponsor's clock may be behind the admin's, in seconds.
    private static let clockTolerance: Int64 = 600

    package init(key: SigningKey, meshID: [UInt8], state: AdminState, now: WallTime) {
        self.key = key
        self.meshID = meshID
        self.state = state
        self.now = now
    }

    /// Revokes machines, and closes the token and every invitation that they used or sponsor, even
    /// if it is closed already.
    ///
    /// - Parameters:
    ///   - nodes: The machines to revoke, with the credentials of their certificates.
    ///   - members: The members that stay. Others of a closed credential become pending.
    ///   - exposures: What the machines among `nodes` that were in the cluster were given.
    ///   - others: Further credentials to close.
    package func revoke(
        _ nodes: [NodeID: Credential], keeping members: [NodeID: Credential],
        exposures: [NodeID: Exposure] = [:], closing others: [Credential] = [], secret: SecretBytes?
    ) throws(AdminCommandProblem) -> AdminCommand {
        let held = state.invitations.values.filter { invitation in
            nodes.keys.contains { invitation.terms.sponsors[$0] != nil || invitation.hasJoined($0) }
        }
        let closed = Set(nodes.values).union(held.map(\.credential)).union([.token] + others)
        let kept = members.filter { nodes[$0.key] == nil }
        let exposed: [AdminBody] = exposures.sorted { $0.key < $1.key }.map { .expose($0, $1) }
        return try command(
            [.revoke(Set(nodes.keys), closing: closings(closed, keeping: kept))] + exposed,
            secret: secret)
    }

    /// Revokes nodes and keeps all other members, as `withdraw` does.
    ///
    /// The joins of a revoked sponsor no longer count, so an invitation that has any is closed, with
    /// a list of its members.
    package func withdraw(
        _ nodes: Set<NodeID>, secret: SecretBytes?
    ) throws(AdminCommandProblem) -> AdminCommand {
        var closed: [Credential: Set<NodeID>] = [:]
        for entry in state.entries.values where nodes.contains(entry.signer) {
            guard let use = entry.join, !nodes.contains(use.node),
                let invitation = state.invitations[use.invitation],
                closed[invitation.credential] == nil
            else { continue }
            closed[invitation.credential] = state.joined(with: invitation).subtracting(nodes)
        }
        return try command([.revoke(nodes, closing: closed)], secret: secret)
    }

    /// Closes the token or an invitation.
    package func close(
        _ credential: Credential, keeping members: [NodeID: Credential], secret: SecretBytes?
    ) throws(AdminCommandProblem) -> AdminCommand {
        if case .invitation(let issuer) = credential, state.invitation(issuer: issuer) == nil {
            throw .unknownInvitation(issuer)
        }
        return try command(
            [.revoke([], closing: closings([credential], keeping: members))], secret: secret)
    }

    /// Makes a member pending, and changes nothing for any other machine.
    ///
    /// - Returns: `nil` if that is impossible, because the node was admitted by its ID, or because
    ///   the token or its invitation can still admit machines.
    package func exclude(_ node: NodeID, credential: Credential, secret: SecretBytes?)
        throws(AdminCommandProblem) -> AdminCommand?
    {
        let open = state.openCredentials(at: now)
        guard !state.admitted.contains(node), !open.contains(.token), !open.contains(credential)
        else { return nil }
        var kept = state.closings[credential]
        if kept == nil, case .invitation(let issuer) = credential {
            kept = state.invitation(issuer: issuer).map(state.joined)
        }
        guard let kept else { return nil }
        return try command(
            [.revoke([], closing: [credential: kept.subtracting([node])])], secret: secret)
    }

    /// Authorizes a fresh `issuer` key, and divides `uses` evenly among `sponsors`.
    ///
    /// - Parameter lifetime: `nil` for an invitation that never expires.
    package func invite(
        issuer: NodeID, uses: Int, lifetime: Duration?, groups: Set<String> = [],
        sponsors: Set<NodeID>
    ) throws(AdminCommandProblem) -> AdminCommand {
        guard (1...AdminLimits.sponsors).contains(sponsors.count),
            (sponsors.count...AdminLimits.uses).contains(uses)
        else { throw .invalidUses }
        try Self.requireValid(groups)
        guard state.invitation(issuer: issuer) == nil else { throw .keyNotFresh(issuer) }
        try requireNotRevoked(sponsors)
        var validity = InvitationTerms.always
        if let seconds = lifetime?.components.seconds {
            let start = now.seconds.subtractingReportingOverflow(Self.clockTolerance)
            let end = now.seconds.addingReportingOverflow(seconds)
            guard seconds > 0, !start.overflow, !end.overflow else { throw .invalidLifetime }
            validity = start.partialValue...end.partialValue
        }
        var shares: [NodeID: UInt16] = [:]
        for (index, sponsor) in sponsors.sorted().enumerated() {
            shares[sponsor] = UInt16(clamping: (uses + index) / sponsors.count)
        }
        let terms = InvitationTerms(
            issuer: issuer, validity: validity, groups: groups, sponsors: shares)
        return try command([.invite(terms)])
    }

    /// Gives `successor` the uses of every invitation that only absent sponsors could grant.
    ///
    /// - Parameter staying: the machines that remain, including `successor`.
    package func handOverInvitations(to successor: NodeID, staying: Set<NodeID>)
        throws(AdminCommandProblem) -> AdminCommand
    {
        try requireNotRevoked([successor])
        let bodies: [AdminBody] = state.usableInvitations(at: now).compactMap { invitation in
            let terms = invitation.terms
            let uses =
                state.remainingUses(of: invitation)
                - state.remainingUses(of: invitation, by: staying.contains)
            guard uses > 0 else { return nil }
            return .invite(
                InvitationTerms(
                    issuer: terms.issuer, validity: terms.validity, groups: terms.groups,
                    sponsors: [successor: UInt16(clamping: uses)]))
        }
        return try command(bodies)
    }

    /// - Parameter groups: The groups to assign, also to machines that are not in `nodes`.
    package func admit(_ nodes: Set<NodeID>, assigning groups: [NodeID: Set<String>] = [:])
        throws(AdminCommandProblem) -> AdminCommand
    {
        try requireNotRevoked(nodes.union(groups.keys))
        var bodies: [AdminBody] = []
        for (node, names) in groups.sorted(by: { $0.key < $1.key }) {
            try Self.requireValid(names)
            let version = try Self.version(after: state.assignments[node]?.version ?? 0)
            bodies.append(.assign(node, GroupAssignment(version: version, groups: names)))
        }
        return try command(bodies + (nodes.isEmpty ? [] : [.admit(nodes)]))
    }

    package func acknowledge(_ nodes: Set<NodeID>) throws(AdminCommandProblem) -> AdminCommand {
        try command([.acknowledge(nodes)])
    }

    package func rotate(to secret: SecretBytes) throws(AdminCommandProblem) -> AdminCommand {
        try command([], secret: secret)
    }

    /// Replaces the access that `node` has to all nodes.
    package func grant(_ access: UInt8, to node: NodeID) throws(AdminCommandProblem) -> AdminCommand
    {
        try requireNotRevoked([node])
        let version = try Self.version(after: state.grants[node]?.version ?? 0)
        return try command([.grant(node, AccessGrant(version: version, access: access))])
    }

    /// Replaces the access policy.
    ///
    /// - Parameter names: The keys to which the names in the policy's file resolved.
    package func setPolicy(_ content: [UInt8], names: [String: Bytes32] = [:])
        throws(AdminCommandProblem) -> AdminCommand
    {
        let version = try Self.version(after: state.policy?.version ?? 0)
        var command = try command([.policy(version: version, content: content)])
        if let policy = command.entries.first, !names.isEmpty {
            command.entries.append(try sign(.names(policy: policy.hash, names)))
        }
        return command
    }

    /// Hides a machine until it writes a ledger version above `version`.
    package func forget(
        _ node: NodeID, through version: UInt64
    ) throws(AdminCommandProblem) -> AdminCommand {
        try command([.forget(node, through: version)])
    }

    /// Gives `successor` the hostname, the server slot, the groups and the grant of a machine that
    /// the same command forgets. The access policy is a separate entry.
    ///
    /// - Parameter credential: that of the forgotten machine.
    package func replace(_ node: NodeID, credential: Credential?, with successor: NodeID)
        throws(AdminCommandProblem) -> AdminCommand
    {
        let groups = state.groups(of: node, credential: credential)
        var result = try admit([], assigning: groups.isEmpty ? [:] : [successor: groups])
        if let access = state.grants[node]?.access, access != 0 {
            let existing = state.grants[successor]?.access ?? 0
            result.entries += try grant(access | existing, to: successor).entries
            result.entries += try grant(0, to: node).entries
        }
        result.entries += try command([.replace(node, successor: successor)]).entries
        return result
    }

    /// Retires this key's history, unless that would free less than `minimumSavings` bytes.
    package func checkpoint(_ scope: CheckpointScope, minimumSavings: Int = 1)
        throws(AdminCommandProblem) -> AdminEntry?
    {
        guard let proposal = state.proposeCheckpoint(by: key.publicKey, scope, at: now),
            proposal.savings >= minimumSavings
        else { return nil }
        return try command([.checkpoint(proposal.checkpoint)]).entries.first
    }

    /// Sets the number of servers to one of ``ServerCount/allowed``.
    ///
    /// The version is at least the time, so that the entry also replaces one that this log lacks, as
    /// after a rebuild from an old backup.
    package func scale(to count: Int) throws(AdminCommandProblem) -> AdminCommand {
        guard key.publicKey == state.owner else { throw .notOwner }
        let next = try Self.version(after: state.serverCount?.version ?? 0)
        let version = max(next, UInt64(clamping: now.seconds))
        return try command([.scale(ServerCount(version: version, count: count))])
    }

    package func appoint(_ admin: NodeID) throws(AdminCommandProblem) -> AdminCommand {
        guard key.publicKey == state.owner else { throw .notOwner }
        guard admin != state.owner, !state.dismissed.contains(admin) else {
            throw .keyNotFresh(admin)
        }
        return try command([.appoint(admin)])
    }

    /// Dismisses an admin and closes its invitations.
    ///
    /// - Parameters:
    ///   - omitted: The hashes of the admin's entries to void. Its other valid entries stay.
    ///   - members: The members that stay although their invitation is closed.
    package func dismiss(
        _ admin: NodeID, omitting omitted: Set<Bytes32>, keeping members: [NodeID: Credential],
        secret: SecretBytes?
    ) throws(AdminCommandProblem) -> AdminCommand {
        guard key.publicKey == state.owner else { throw .notOwner }
        let signed = state.entries.values.filter { $0.signer == admin && $0.join == nil }
        guard admin != state.owner, state.admins.contains(admin) || !signed.isEmpty else {
            throw .unknownAdmin(admin)
        }
        var bodies = [
            AdminBody.dismiss(admin, keeping: Set(signed.map(\.hash)).subtracting(omitted))
        ]
        let closed = Set(state.invitations.values.filter { $0.admin == admin }.map(\.credential))
        if !closed.isEmpty {
            bodies.append(.revoke([], closing: closings(closed, keeping: members)))
        }
        return try command(bodies, secret: secret)
    }

    /// Makes this signer's key, which must be new, the owner.
    ///
    /// - Parameters:
    ///   - previous: The current owner's key. Without it, nodes need the `owner` setting, and
    ///     the usable invitations are closed: their holders would spend a use, and then reject the
    ///     new owner's log.
    ///   - objects: The SHA-256 hashes of the current owner's delegations, ledger entries and
    ///     cluster resets and choices. Those that earlier transfers kept are added.
    ///   - omitted: The hashes of entries and objects to void. All other valid entries stay.
    ///   - admins: The keys to appoint, because a transfer ends all appointments.
    package func takeOwnership(
        from previous: SigningKey?, keeping objects: Set<Bytes32>,
        omitting omitted: Set<Bytes32> = [], appointing admins: Set<NodeID>, secret: SecretBytes?
    ) throws(AdminCommandProblem) -> AdminCommand {
        let owner = key.publicKey
        guard (previous?.publicKey ?? state.owner) == state.owner else { throw .notOwner }
        guard owner != state.owner, !admins.contains(owner) else { throw .keyNotFresh(owner) }
        // A transfer ends dismissals too, so a dismissed key's voided entries would return.
        if let used = admins.union([owner]).intersection(state.dismissed).min() {
            throw .keyNotFresh(used)
        }
        // Entries that the transfer does not list need no checkpoint to stay invalid.
        let kept = state.entries.values.filter {
            $0.join == nil && $0.checkpoint == nil && !$0.body.isOwnerOnly
                && !state.ignoredEntries.contains($0.hash)
        }
        var transfer = OwnerTransfer(
            previous: state.owner, entries: Set(kept.map(\.hash)).subtracting(omitted),
            objects: objects.union(state.keptObjects ?? []).subtracting(omitted))
        if let previous { transfer = transfer.signed(by: previous, to: owner, meshID: meshID) }
        var bodies = [AdminBody.transfer(transfer)] + admins.sorted().map { .appoint($0) }
        if let restated = state.restatedCheckpoint { bodies.append(.checkpoint(restated)) }
        let outdated = state.usableInvitations(at: now).filter { !omitted.contains($0.hash) }
        if previous == nil, !outdated.isEmpty {
            let members = outdated.map { ($0.credential, state.joined(with: $0)) }
            bodies.append(.revoke([], closing: Dictionary(uniqueKeysWithValues: members)))
        }
        return try command(bodies, secret: secret, newOwner: owner)
    }

    private func command(
        _ bodies: [AdminBody], secret: SecretBytes? = nil, newOwner: NodeID? = nil
    ) throws(AdminCommandProblem) -> AdminCommand {
        guard newOwner != nil || state.isAdmin(key.publicKey) else { throw .notAdmin }
        var entries = try bodies.map(sign)
        if let secret {
            let next = AdminState(
                entries: state.entries.values + entries, owner: newOwner ?? state.owner)
            let rotation = SecretRotation(
                version: try Self.version(after: next.highestRotationVersion),
                secretHash: SecretRotation.hash(of: secret), digest: next.revocationDigest)
            entries.append(try sign(.rotate(rotation)))
        }
        return AdminCommand(entries: entries, secret: secret)
    }

    private func sign(_ body: AdminBody) throws(AdminCommandProblem) -> AdminEntry {
        // The builders have checked every field but the size.
        guard let entry = try? AdminEntry(body, key: key, meshID: meshID, date: now) else {
            throw .tooLarge
        }
        return entry
    }

    private func closings(
        _ credentials: Set<Credential>, keeping members: [NodeID: Credential]
    ) -> [Credential: Set<NodeID>] {
        var closings: [Credential: Set<NodeID>] = [:]
        for credential in credentials { closings[credential] = [] }
        for (node, credential) in members { closings[credential]?.insert(node) }
        return closings
    }

    private func requireNotRevoked(_ nodes: Set<NodeID>) throws(AdminCommandProblem) {
        if let node = nodes.intersection(state.revoked).min() { throw .nodeRevoked(node) }
    }

    private static func requireValid(_ groups: Set<String>) throws(AdminCommandProblem) {
        guard groups.count <= AdminLimits.groups, groups.allSatisfy(InvitationTerms.isValidGroup)
        else { throw .invalidGroups }
    }

    private static func version(after version: UInt64) throws(AdminCommandProblem) -> UInt64 {
        guard version < .max else { throw .versionExhausted }
        return version + 1
    }
}
