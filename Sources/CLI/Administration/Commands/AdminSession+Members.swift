import AdminLog
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// A new invitation, as `invite` prints it.
package struct NewInvitation: Encodable {
    package let id: String
    /// The secret that the new machine uses as its token.
    package let token: String
    /// Messages for the operator.
    package let notes: [String]
    let plan: AdminPlan?
}

extension AdminSession {
    static let invitationAdvice: String = "to add a machine, run `edgevpn-swift invite`"

    /// Closes the token, or else an invitation. Its members stay, unless `keep` omits them.
    package func close(invitation: String?, keep: [String]?) async throws
        -> AdminOutcome
    {
        var (credential, name) = ("token", "the token")
        if let invitation {
            credential = try resolve(
                invitation, among: trust.invitations.map(\.id), "ID", noun: "invitation")
            name = "invitation \(shortID(credential))"
        }
        let holders = trust.members.filter { $0.credential == credential }
        let excluded = try trust.deselect(from: holders, keep: keep, verb: "exclude", prompt)
        let (closed, kept) = (try Credential(credential), try trust.credentials(without: excluded))
        var request = AdminRequest(
            "closed \(name)", try sign { try $0.close(closed, keeping: kept, secret: $1) })
        request.question = "Close \(name)? \(Prompt.caution)"
        request.excluded = Set(excluded.map(\.id))
        request.closesCredentials = true
        var outcome = try await perform(request)
        if invitation == nil { outcome.notes.append(Self.invitationAdvice) }
        return outcome
    }

    /// - Parameter token: supplies the mesh's secrets, which the API never returns.
    /// - Parameter lifetime: `nil` for an invitation that never expires.
    /// - Parameter sponsors: empty for the node that the session is connected to.
    /// - Returns: no invitation in a dry run.
    package func invite(
        from token: NetworkToken, uses: Int, lifetime: Duration?, sponsors names: [String],
        groups groupNames: [String] = []
    ) async throws -> (invitation: NewInvitation?, outcome: AdminOutcome) {
        guard token.meshID == key.meshID else {
            throw CommandFailure.usageError(
                "--token-file", "this token belongs to a different mesh",
                fix: "pass the token that the node was started with")
        }
        var sponsors: Set<NodeID> = []
        for member in try trust.members(
            names.isEmpty ? [trust.defaultSponsor] : listed(in: names), "--sponsor")
        {
            sponsors.insert(try nodeID(member.id, "--sponsor"))
        }
        let groups = try Self.groups(in: groupNames)
        let groupWarnings = try await warnings(aboutGroups: groups)
        let issuer = AdminKey(newIn: key.meshID)
        let text = token.invitation(issuerKey: issuer.signingKey, owner: state.owner).text
        let command = try sign { signer, _ in
            try signer.invite(
                issuer: issuer.id, uses: uses, lifetime: lifetime, groups: groups,
                sponsors: sponsors)
        }
        var outcome = try await perform(
            AdminRequest("created invitation \(issuer.id.short)", command))
        outcome.notes = groupWarnings
        guard !prompt.isDryRun else { return (nil, outcome) }
        let expiry = try await client.trust().invitations.first { $0.id == "\(issuer.id)" }?
            .expiresUnixSeconds
        var notes = [
            "note: invitation \(issuer.id.short) admits \(counted(uses, "machine")) and "
                + (expiry.map { "expires at \(date($0))" } ?? "never expires")
                + "; use it as the new machine's token"
        ]
        notes += groupWarnings + outcome.risks.map(\.line)
        if trust.tokenOpen {
            notes.append(
                "note: the mesh's token is still open; to admit only invited machines, run "
                    + "`edgevpn-swift token close`")
        }
        return (
            NewInvitation(id: "\(issuer.id)", token: text, notes: notes, plan: outcome.plan),
            outcome
        )
    }

    private static func groups(in values: [String]) throws(CommandFailure) -> Set<String> {
        let groups = Set(listed(in: values).map { $0.lowercased() })
        if groups.isEmpty { try requireNoGaps(in: values, "--group") }
        return groups
    }

    /// Parses `ever`, which gives `nil`, or a number with the unit `s`, `m`, `h` or `d`.
    package static func lifetime(_ text: String) throws(CommandFailure) -> Duration? {
        guard text.lowercased() != "ever" else { return nil }
        let units: [Character: Int64] = ["s": 1, "m": 60, "h": 3_600, "d": 86_400]
        guard let unit = text.lowercased().last.flatMap({ units[$0] }),
            let count = Int32(text.dropLast()), count > 0
        else {
            throw .usageError(
                "--for", "this is not a duration",
                fix: "use a value such as 30m, 12h or 7d, or ever")
        }
        return .seconds(Int64(count) * unit)
    }

    /// - Parameter groupNames: empty for the groups of each pending machine's invitation.
    package func admit(_ ids: [String], groups groupNames: [String]) async throws -> AdminOutcome {
        let chosen = try Self.groups(in: groupNames)
        let nodes = try trust.admissionTargets(ids, setsGroups: !chosen.isEmpty)
        if let node = nodes.intersection(mesh.withdrawn).min() {
            throw CommandFailure(.nodeRevoked(node))
        }
        let groups = Dictionary(nodes.map { ($0, chosen.isEmpty ? invitedGroups(of: $0) : chosen) })
        { $1 }.filter { !$1.isEmpty }
        // An admission outlasts every closing, which a change of groups must not imply.
        let admitted = nodes.filter { chosen.isEmpty || mesh.status(of: $0) != .member }
        let names = nodes.sorted().map(\.short).joined(separator: ", ")
        var request = AdminRequest(
            "admitted \(names)",
            try sign { signer, _ in try signer.admit(admitted, assigning: groups) })
        for node in nodes.sorted()
        where chosen.isEmpty && mesh.policy != nil && mesh.credential(of: node) == nil {
            request.otherRisks.append(
                AdminRisk(
                    .none,
                    "this node has not seen the token or invitation of \(node.short), so it cannot give it an invitation's groups",
                    fix: "pass --group NAME to choose its groups"))
        }
        for node in admitted.sorted() where state.needsOwnerSetting(with: mesh.credential(of: node))
        {
            request.otherRisks.append(
                AdminRisk(
                    .none,
                    "\(node.short) needs the owner option to join if its token or invitation is older than the mesh's owner key",
                    fix:
                        "on that machine, add `owner: \(state.owner)` to the configuration file and restart the node"
                ))
        }
        let groupWarnings = try await warnings(aboutGroups: chosen)
        var outcome = try await perform(request)
        outcome.notes = groupWarnings
        return outcome
    }

    /// The groups that a machine has apart from the policy, or else those of its invitation.
    private func invitedGroups(of node: NodeID) -> Set<String> {
        let credential = mesh.credential(of: node)
        let present = state.groups(of: node, credential: credential)
        guard present.isEmpty, mesh.status(of: node) == .pending,
            case .invitation(let issuer) = credential
        else { return present }
        return state.invitation(issuer: issuer)?.terms.groups ?? []
    }

    package func rotate() async throws -> AdminOutcome {
        var outcome = try await perform(
            AdminRequest("rotated the discovery secret", sign { try $0.rotate(to: $1) }))
        if trust.tokenOpen || trust.invitations.contains(where: { $0.state == .open }) {
            outcome.notes.append(
                "while the token or an invitation is open, members can still be located with the "
                    + "token")
        }
        return outcome
    }
}
