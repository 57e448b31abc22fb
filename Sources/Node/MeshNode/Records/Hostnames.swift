import Cryptography
import Membership
import MeshBase

/// Assigns unique hostnames in the zone.
extension Records {
    func hostnames(among members: [NodeID: Member]) -> [NodeID: String] {
        Self.hostnames(among: members, and: node, named: hostname, claim: facts.hostnameClaim)
    }

    /// Resolves duplicate hostnames. A present machine wins over one not yet seen, which wins over
    /// an absent one. Then the ``HostnameClaim`` decides, and then the smaller ID. The losers get a
    /// prefix of their ID appended. Every node applies the same rule.
    static func hostnames(
        among members: [NodeID: Member], and node: NodeID, named hostname: String,
        claim: HostnameClaim
    ) -> [NodeID: String] {
        var all = [(absence: 0, claim: claim, node: node, name: hostname)]
        for (id, member) in members {
            guard let record = member.record else { continue }
            all.append((member.absence, member.facts.hostnameClaim, id, record.hostname))
        }
        all.sort { ($0.absence, $0.claim, $0.node) < ($1.absence, $1.claim, $1.node) }
        var taken: Set<String> = [Cluster.controlPlaneName]
        var result: [NodeID: String] = [:]
        for (_, _, node, name) in all {
            result[node] = Records.distinctName(name, of: node, besides: &taken)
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

extension Member {
    /// 0 for a present member, 1 for one not yet seen, 2 for one that is dead or has left.
    var absence: Int {
        switch state {
        case .alive, .suspect: 0
        case .unknown: 1
        case .dead, .left: 2
        }
    }

    /// Whether the member's DNS names resolve.
    var isInZone: Bool { absence < 2 }
}
