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
        guard members.values.contains(where: { $0.state == .alive && $0.isConnected }) else {
            return .noMember
        }
        let paths = reachability.paths
        if members.contains(where: { $1.state == .alive && paths.address(of: $0)?.isStream == true }
        ) {
            return .tcpPeers
        }
        let hasRemote = members.contains { id, member in
            let addresses = paths.address(of: id).map { [$0] } ?? member.record?.endpoints ?? []
            return member.state == .alive && !addresses.isEmpty
                && !addresses.contains(where: paths.isOnLink)
        }
        return hasRemote ? .otherSites : .lan
    }
}
