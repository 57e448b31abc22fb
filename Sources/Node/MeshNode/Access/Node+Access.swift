import AccessPolicy
import AdminLog
import ClusterPlan
import Consensus
import Cryptography
import DNS
import MeshBase
import NetAddress

/// Applies the access policy to packets and DNS.
extension Node {
    /// `nil` without a policy.
    package var accessEvaluator: AccessEvaluator? { access.evaluator }

    /// The flows that the current policy denied, newest first.
    package var recentDenials: [RecentDenial] { access.denials.recent.reversed() }

    /// Returns the filter to publish together with ``forwarding``, or `nil` without a policy.
    ///
    /// - Parameter former: returned if it is still current, because sessions change more often.
    package func packetFilter(reusing former: PacketFilter? = nil) -> PacketFilter? {
        guard let evaluator = access.evaluator else { return nil }
        let directory = accessDirectory
        if let former, former.evaluator === evaluator, former.directory == directory {
            return former
        }
        return PacketFilter(evaluator, directory: directory)
    }

    /// Returns ``names`` without the machines and guests that have no traffic with each client.
    package func names(filteredBy filter: PacketFilter?) -> NameTable {
        guard let filter else { return names }
        var table = names
        let own = filter.endpoint(at: ipv6)
        table.isHidden = { address, client in
            let target = filter.endpoint(at: address)
            guard target.selectors.contains(.everyone) || target.isService, address != client else {
                return false
            }
            // A client outside the mesh and its networks uses this machine's view.
            let known = client.map(filter.endpoint).flatMap {
                $0.selectors.subtracting([.internet]).isEmpty ? nil : $0
            }
            let source = known ?? own
            return !source.isSameDevice(as: target)
                && !filter.evaluator.allowsAny(from: source, to: target)
                && !filter.evaluator.allowsAny(from: target, to: source)
        }
        return table
    }

    package var accessRoster: AccessRoster {
        let hostnames = hostnames
        var roster = AccessRoster(directory: accessDirectory, names: [:])
        roster.offline = Set(members.filter { !$1.isPresent }.keys)
        for (node, name) in hostnames {
            roster.names[node.bytes] = name
            roster.requestedNames[node.bytes] =
                node == id ? configuration.hostname : members[node]?.record?.hostname
        }
        // Any member can add a guest whose key is a machine's ID.
        for (key, name) in records.guestNames(guests.book, besides: hostnames)
        where roster.names[key.bytes] == nil {
            roster.names[key.bytes] = name
            roster.requestedNames[key.bytes] = guests.book.guests[key]?.name
        }
        return roster
    }

    /// The owner of every prefix in ``forwarding``, and of this machine's own.
    private var accessDirectory: AccessDirectory {
        let machines = machines
        let local = AccessDirectory.Machine(
            id: id, invitedGroups: machines.invitedGroups(of: id),
            addresses: [ipv4, ipv6].compactMap { $0 },
            workloads: routes.pods.local.networks + apiPrefixes(of: id),
            subnets: records.facts.offeredNetworks,
            exitPrefixes: records.facts.offeredExit?.blocks ?? [])
        let clusterIPs = services.clusterIPs?.prefixes.first
        let peers = members.sorted { $0.key < $1.key }.map { node, member in
            let routed = routes.networks(through: node)
            let pods = routed.filter { routes.clusterNetworks.contains($0) && $0 != clusterIPs }
            return AccessDirectory.Machine(
                id: node, invitedGroups: machines.invitedGroups(of: node),
                addresses: member.addresses,
                workloads: routes.podNetworks(of: member, machines) + pods + apiPrefixes(of: node),
                subnets: routed.filter { !routes.clusterNetworks.contains($0) },
                exitPrefixes: routes.exitPrefixes(through: node, machines))
        }
        // A guest that has never connected has no route, so its server matters only to `explain`.
        let devices = guests.book.guests.sorted { $0.key < $1.key }.map { key, guest in
            AccessDirectory.Guest(
                key: key.bytes, addresses: guests.addresses[key] ?? [],
                server: guests.server(of: key) ?? guest.host)
        }
        // Shorter prefixes are another VPN's split default route, not a local network.
        let attached = routes.outside.map(\.block).filter { $0.length >= 8 }
        var directory = AccessDirectory(
            local: local, peers: peers, guests: devices,
            reserved: machines.meshPrefixes + routes.pods.routed + attached)
        // An operator may route the ClusterIPs as an ordinary subnet.
        let subnets = Set(directory.local.subnets + peers.flatMap(\.subnets))
        directory.services = services.directory(of: id).filter {
            !subnets.contains(where: $0.prefix.overlaps)
        }
        return directory
    }

    mutating func recordDenial(_ denial: AccessDenial) {
        guard access.evaluator != nil, access.denials.record(denial, at: context.now.boot) else {
            return
        }
        context.log(.notice, "the access policy denied \(accessRoster.describe(denial))")
    }
}

extension AccessEndpoint {
    /// Whether both endpoints are one machine or listed guest. Its local traffic is not filtered.
    package func isSameDevice(as other: AccessEndpoint) -> Bool {
        selectors.contains { selector in
            switch selector {
            case .machine, .guest: other.selectors.contains(selector)
            case .everyone, .group, .network, .internet: false
            }
        }
    }
}
