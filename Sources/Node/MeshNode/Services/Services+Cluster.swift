import DNS
import MeshBase
import NetAddress
import PathDiscovery

/// A Kubernetes Service or Ingress as this node sees it.
package struct ServiceStatus: Sendable {
    package let service: MeshService
    /// Its names in the zone that resolve.
    package let names: [String]
    /// The present machines that can serve it.
    package let readyMachines: [NodeID]
    package let nextHop: NodeID?
}

extension Services {
    func nextHopCandidates(_ machines: MachineDirectory, _ paths: PathFinder, at now: BootInstant)
        -> [UInt64: RouteCandidate]
    {
        let listed = Set(published.flatMap(\.machines))
        let found = machines.members.filter { listed.contains($0.key.bytes.prefix64) }.flatMap {
            machines.routeCandidate($0.key, paths, at: now)
        }
        return Dictionary(found.map { ($0.machine.bytes.prefix64, $0) }) { first, _ in first }
    }

    /// The routes of `--cluster-network`.
    func clusterNetworkOffers(
        _ cluster: Cluster, _ machines: MachineDirectory, _ paths: PathFinder, at now: BootInstant
    ) -> [IPPrefix: [RouteCandidate]] {
        guard machines.settings.routesClusterNetwork, !machines.settings.runsDatastore,
            let clusterIPs, let range = clusterIPs.prefixes.first
        else { return [:] }
        let candidates = nextHopCandidates(machines, paths, at: now)
        var offers = [
            range: clusterIPs.machines.compactMap { candidates[$0] }.avoiding(
                cluster.coordinator.machinesOutOfService)
        ]
        for machine in cluster.servers + cluster.coordinator.view.agents.map(\.node) {
            guard let member = machines.members[machine] else { continue }
            for network in member.facts.podNetworks ?? []
            where network.length >= 16 && network.address.isPrivate
                && !offers.keys.contains(where: network.overlaps)
            {
                offers[network] = machines.routeCandidate(machine, paths, at: now)
            }
        }
        return offers
    }

    func clusterResolver(routedSubnets: [IPPrefix], _ machines: MachineDirectory) -> [ResolverRoute]
    {
        guard machines.settings.routesClusterNetwork,
            let server = clusterIPs?.addresses.dropFirst().first,
            let suffix = DNSName("cluster.local"),
            machines.settings.runsDatastore
                || routedSubnets.contains(where: { $0.contains(server) })
        else { return [] }
        return [
            ResolverRoute(
                suffix: suffix, upstreams: [SocketAddress(ip: server, port: 53)], mappings: [])
        ]
    }

    func status(
        zone: String, _ records: Records, _ machines: MachineDirectory, _ paths: PathFinder,
        at now: BootInstant
    ) -> [ServiceStatus] {
        guard !usable.isEmpty else { return [] }
        var present = nextHopCandidates(machines, paths, at: now).mapValues(\.machine)
        present[machines.id.bytes.prefix64] = machines.id
        let served = Set(records.zoneContent.serviceHosts.map(\.name))
        return usable.filter { $0.kind != .clusterIPs }.map { service in
            ServiceStatus(
                service: service,
                names: ([service.dnsName].compactMap { $0 } + service.aliases).filter(
                    served.contains
                ).map { "\($0).\(zone)" },
                readyMachines: service.machines.compactMap { present[$0] },
                nextHop: service.addresses.first.flatMap { nextHops[$0]?.machine })
        }
    }
}
