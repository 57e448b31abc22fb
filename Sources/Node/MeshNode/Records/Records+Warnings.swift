import MeshBase

/// Warnings about addresses and hostnames that several machines claim.
extension Records {
    func duplicateAddressWarning(among members: [NodeID: Member]) -> String? {
        guard let rival = conflictingClaimant(in: members), let ipv4 = address.ipv4 else {
            return nil
        }
        return "member \(rival.short) also claims this machine's address \(ipv4): assign a "
            + "different address to one of the two"
    }

    /// All but one machine with the same hostname get a generated name.
    func duplicateHostnameWarning(among members: [NodeID: Member]) -> String? {
        let wanted = hostname.lowercased()
        let others = members.filter {
            $0.value.isPresent && $0.value.record?.hostname.lowercased() == wanted
        }.keys.sorted()
        guard !others.isEmpty else { return nil }
        let names = hostnames(among: members)
        // The machine that keeps the name needs no action.
        let renamed = ([node] + others).compactMap { names[$0] }.filter {
            $0.lowercased() != wanted
        }
        return
            "\(others.count + 1) nodes use the hostname \(hostname), so the mesh "
            + "assigned \(renamed.joined(separator: ", ")): give each renamed node a "
            + "unique name, for example with "
            + "`edgevpn-swift set --hostname \(renamed.first ?? "NAME")` on that node"
    }
}
