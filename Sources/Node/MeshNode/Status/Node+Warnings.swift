import MeshBase

/// Human-readable warnings about this node's membership.
extension Node {
    package var warnings: [String] {
        var result: [String] = []
        if membership.isRevoked {
            result.append("this machine's certificate was revoked with the admin key")
        }
        if let twinWarning { result.append(twinWarning) }
        if let problem = records.addressProblem(mesh) { result.append(problem) }
        if let rival = records.conflictingClaimant(in: members), let ipv4 {
            result.append(
                "member \(rival.short) also claims this machine's address \(ipv4): assign a "
                    + "different address to one of the two")
        }
        if let nameWarning { result.append(nameWarning) }
        if let problem = records.zoneWarning { result.append(problem) }
        if members.isEmpty, let stranger = reachability.stranger {
            result.append(
                "\(configuration.hostname) has no peers, and \(stranger) is in a different mesh: "
                    + "to join that mesh, copy its token to this machine and run "
                    + "`edgevpn-swift up --token-file FILE`")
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
            + "assigned \(renamed.joined(separator: ", ")): restart each renamed node with a "
            + "unique name, for example `edgevpn-swift up --hostname \(renamed.first ?? "NAME")`"
    }
}
