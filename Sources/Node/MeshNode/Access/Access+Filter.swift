import AccessPolicy
import AdminLog
import Bootstrap
import ClusterModel
import Cryptography
import DNS
import MeshBase
import NetAddress

// Applies the access policy to packets and DNS.

extension AccessDirectory {
    /// Lists the owner of every prefix that the node forwards, and of this machine's own.
    init(
        _ machines: MachineDirectory, _ routes: Routes, _ services: Services, _ guests: Guests,
        _ cluster: Cluster
    ) {
        let id = machines.id
        let local = Machine(
            id: id, invitedGroups: machines.invitedGroups(of: id),
            addresses: [machines.ipv4, machines.ipv6].compactMap { $0 },
            workloads: routes.pods.local.networks + cluster.servicePrefixes(of: id, machines),
            subnets: machines.ownFacts.offeredNetworks,
            exitPrefixes: machines.ownFacts.offeredExit?.blocks ?? [])
        let clusterIPs = services.clusterIPs?.prefixes.first
        let peers = machines.members.sorted { $0.key < $1.key }.map { node, member in
            let routed = routes.networks(through: node)
            let pods = routed.filter { routes.clusterNetworks.contains($0) && $0 != clusterIPs }
            return Machine(
                id: node, invitedGroups: machines.invitedGroups(of: node),
                addresses: member.addresses,
                workloads: routes.podNetworks(of: member, machines) + pods
                    + cluster.servicePrefixes(of: node, machines),
                subnets: routed.filter { !routes.clusterNetworks.contains($0) },
                exitPrefixes: routes.exitPrefixes(through: node, machines))
        }
        // A guest that has never connected has no route, so its server matters only to `explain`.
        let devices = guests.book.guests.sorted { $0.key < $1.key }.map { key, guest in
            Guest(
                key: key.bytes, addresses: guests.addresses[key] ?? [],
                server: guests.server(of: key) ?? guest.host)
        }
        // Shorter prefixes are another VPN's split default route, not a local network.
        let attached = routes.outside.map(\.block).filter { $0.length >= 8 }
        self.init(
            local: local, peers: peers, guests: devices,
            reserved: machines.meshPrefixes + routes.pods.routed + attached)
        // An operator may route the ClusterIPs as an ordinary subnet.
        let subnets = Set(local.subnets + peers.flatMap(\.subnets))
        self.services = services.directory(of: id, isInCluster: cluster.runsDatastore).filter {
            !subnets.contains(where: $0.prefix.overlaps)
        }
    }
}

extension NameTable {
    /// Returns the table without the machines, guests and Services that have no traffic with each client.
    package func filtered(by filter: PacketFilter?, at ownAddress: IPAddress) -> NameTable {
        guard let filter else { return self }
        var table = self
        let own = filter.endpoint(at: ownAddress)
        table.isHidden = { address, owner, client in
            var target = filter.endpoint(at: address)
            if let owner, target.selectors.contains(.network(owner)) {
                target = AccessEndpoint(service: owner)
            }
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
