import MeshBase

/// Human-readable warnings about this node's membership.
extension Node {
    package var warnings: [String] { problems.map(\.text) }

    var problems: [NodeWarning] {
        var result: [NodeWarning] = []
        func warn(_ kind: NodeWarning.Kind, _ text: String?) {
            if let text { result.append(NodeWarning(kind, text)) }
        }
        warn(.revoked, trust.exclusionWarning)
        if trust.rules.isJoining, trust.exclusionWarning == nil {
            warn(.notJoined, joins.explanation(at: context.now.boot))
        }
        warn(.unreadablePolicy, access.warning)
        warn(.duplicateIdentity, identityCheck.warning(reachability.paths))
        warn(.addressRange, records.addressProblem(mesh))
        if let rival = records.conflictingClaimant(in: members), let ipv4 {
            warn(
                .duplicateAddress,
                "member \(rival.short) also claims this machine's address \(ipv4): assign a "
                    + "different address to one of the two")
        }
        warn(.duplicateHostname, nameWarning)
        warn(.recordLimit, records.zoneWarning)
        // A revoked machine announces itself with an outdated secret, which looks like another mesh.
        if members.isEmpty, trust.rules.state.revoked.isEmpty, let stranger = reachability.stranger
        {
            warn(
                .differentMesh,
                "\(configuration.hostname) has no peers, and \(stranger) is in a different mesh: "
                    + "to join that mesh, copy its token to this machine")
        }
        return result
    }

    /// Warns about a duplicate hostname, for which all but one machine get a generated name.
    private var nameWarning: String? {
        let wanted = configuration.hostname.lowercased()
        let others = members.filter {
            $0.value.isPresent && $0.value.record?.hostname.lowercased() == wanted
        }.keys.sorted()
        guard !others.isEmpty else { return nil }
        let names = hostnames
        // The machine that keeps the name needs no action.
        let renamed = ([id] + others).compactMap { names[$0] }.filter { $0.lowercased() != wanted }
        return
            "\(others.count + 1) nodes use the hostname \(configuration.hostname), so the mesh "
            + "assigned \(renamed.joined(separator: ", ")): give each renamed node a "
            + "unique name, for example with "
            + "`edgevpn-swift set --hostname \(renamed.first ?? "NAME")` on that node"
    }
}
