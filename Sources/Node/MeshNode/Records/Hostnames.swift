import Cryptography
import MeshBase

/// Assigns unique hostnames in the zone.
extension Records {
    func hostnames(among members: [NodeID: Member]) -> [NodeID: String] {
        Self.hostnames(
            among: members, and: node, named: hostname, claim: facts.hostnameClaim, ranking)
    }

    /// Resolves duplicate hostnames. The losers get a prefix of their ID appended.
    static func hostnames(
        among members: [NodeID: Member], and node: NodeID, named hostname: String,
        claim: HostnameClaim, _ ranking: HostnameRanking
    ) -> [NodeID: String] {
        var all = [(rank: ranking.rank(claim, of: node), name: hostname)]
        for (id, member) in members {
            guard let record = member.record else { continue }
            all.append((ranking.rank(member.hostnameClaim, of: id), record.hostname))
        }
        all.sort { $0.rank < $1.rank }
        var taken: Set<String> = [Cluster.controlPlaneName]
        var result: [NodeID: String] = [:]
        for (rank, name) in all {
            result[rank.node] = Records.distinctName(name, of: rank.node, besides: &taken)
        }
        return result
    }

    /// Resolves duplicate guest names. Machine names take precedence.
    func guestNames(
        _ book: GuestTable, besides hostnames: [NodeID: String]
    ) -> [StaticPublicKey: String] {
        guard !book.guests.isEmpty else { return [:] }
        var taken = Set(hostnames.values.map { $0.lowercased() } + [Cluster.controlPlaneName])
        var result: [StaticPublicKey: String] = [:]
        for (key, guest) in book.guests.sorted(by: { $0.key < $1.key }) {
            result[key] = Records.distinctName(guest.name, of: NodeID(key.bytes), besides: &taken)
        }
        return result
    }

    private static func distinctName(
        _ name: String, of node: NodeID, besides taken: inout Set<String>
    ) -> String {
        var candidate = name
        var attempt = 0
        while !taken.insert(candidate.lowercased()).inserted {
            attempt += 1
            candidate = fallbackHostname(name, of: node, attempt: attempt)
        }
        return candidate
    }

    /// Returns a fallback name with more ID digits on each attempt. If members have claimed all of
    /// those too, appends the attempt number.
    private static func fallbackHostname(_ hostname: String, of node: NodeID, attempt: Int)
        -> String
    {
        let digits = 6 * attempt
        guard digits <= 60 else { return "\(node.description.prefix(50))-\(attempt)" }
        return "\(hostname.prefix(max(1, 62 - digits)))-\(node.description.prefix(digits))"
    }
}
