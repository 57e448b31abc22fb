import Cryptography
import Membership
import MeshBase

/// Which machine has which name in the zone.
extension Records {
    /// The name of the control plane's servers in the zone; no machine is called so.
    static let controlPlaneName = "api"

    /// Of machines with one hostname one has it: one that is heard before one that is not, and that
    /// before one that is gone; then the smaller id. The others get the first digits of their ids
    /// appended, on every node alike.
    func hostnames(among members: [NodeID: Member]) -> [NodeID: String] {
        var all = [(absence: 0, node: node, name: hostname)]
        for (id, member) in members {
            if let record = member.record { all.append((member.absence, id, record.hostname)) }
        }
        all.sort { ($0.absence, $0.node) < ($1.absence, $1.node) }
        var taken: Set<String> = [Records.controlPlaneName]
        var result: [NodeID: String] = [:]
        for (_, node, name) in all {
            result[node] = Records.distinctName(name, of: node, besides: &taken)
        }
        return result
    }

    /// The same for guests, whose names come after all of machines.
    func guestNames(
        _ book: GuestBook, besides hostnames: [NodeID: String]
    ) -> [StaticPublicKey: String] {
        guard !book.guests.isEmpty else { return [:] }
        var taken = Set(hostnames.values.map { $0.lowercased() } + [Records.controlPlaneName])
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
            candidate = furtherName(name, of: node, attempt: attempt)
        }
        return candidate
    }

    /// The name of a machine whose former ones are taken, with more and more digits of its id. Members
    /// may have claimed all of these, too; then a number is appended.
    private static func furtherName(_ hostname: String, of node: NodeID, attempt: Int) -> String {
        let digits = 6 * attempt
        guard digits <= 60 else { return "\(node.description.prefix(50))-\(attempt)" }
        return "\(hostname.prefix(max(1, 62 - digits)))-\(node.description.prefix(digits))"
    }
}

extension Member {
    /// 0 for a member that is heard, 1 for one that was not heard yet, 2 for one that is gone.
    var absence: Int {
        switch state {
        case .alive, .suspect: 0
        case .unknown: 1
        case .dead, .left: 2
        }
    }

    /// Whether its names lead to it.
    var isInZone: Bool { absence < 2 }
}
