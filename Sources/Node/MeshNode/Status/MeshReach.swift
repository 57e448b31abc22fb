import Membership
import MeshBase
import PathDiscovery

/// How much of the mesh a node is in contact with. The raw values are stored.
package enum MeshReach: Int, Codable, Comparable, Sendable {
    case noMember, lan, otherSites
    /// Also members that have no UDP path to this node.
    case tcpPeers

    package static func < (first: MeshReach, second: MeshReach) -> Bool {
        first.rawValue < second.rawValue
    }
}

extension Node {
    /// A configured peer responds to a hello or a probe at least once a minute.
    private static let responseAge: Duration = .seconds(90)

    /// The online members at the addresses in `peer` and in the token.
    package func configuredPeers(at now: BootInstant) -> [NodeID] {
        let configured = reachability.configured.peers
        guard !configured.isEmpty else { return [] }
        let responding = reachability.paths.members(
            at: configured, now: now, within: Self.responseAge)
        // A metered node sends no hellos, so the members' own records count too.
        return members.filter { id, member in
            member.state == .alive
                && (responding.contains(id)
                    || !configured.isDisjoint(with: member.record?.endpoints ?? []))
        }.map(\.key)
    }

    /// The online members that this node relays for, or that have no UDP path to it.
    package var relayUsers: [NodeID] {
        let paths = reachability.paths
        let ends = Set(paths.forwardedChannels.flatMap { [$0.first, $0.second] })
        return members.filter { id, member in
            member.state == .alive
                && paths.address(of: id).map { $0.isStream || ends.contains($0) } == true
        }.map(\.key)
    }

    package var reach: MeshReach {
        guard peering.connected.contains(where: { members[$0]?.state == .alive }) else {
            return .noMember
        }
        let paths = reachability.paths
        var hasRemote = false
        for (id, member) in members where member.state == .alive {
            let selected = paths.address(of: id)
            if selected?.isStream == true { return .tcpPeers }
            guard !hasRemote else { continue }
            let addresses = selected.map { [$0] } ?? member.record?.endpoints ?? []
            hasRemote = !addresses.isEmpty && !addresses.contains { paths.isOnLink($0) }
        }
        return hasRemote ? .otherSites : .lan
    }
}
