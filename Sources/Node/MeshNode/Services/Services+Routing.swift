import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

extension Services {
    /// Selects a machine for each address, as for a subnet with several routers.
    mutating func route(
        besides guests: GuestTable, _ cluster: Cluster, _ machines: MachineDirectory,
        _ paths: PathFinder, at now: BootInstant
    ) {
        guard !published.isEmpty || !usable.isEmpty else { return }
        let holders = assignAddresses(
            in: machines.ipv4Range, besides: machines.reservedIPv4s.union(guests.ipv4s))
        var candidates = nextHopCandidates(machines, paths, at: now)
        candidates[machines.id.bytes.prefix64] = RouteCandidate(machines.id)
        // A machine that is no longer ready still forwards the connections that it has.
        let keepers = machines.keepers(among: machines.members.keys, at: now)
        let gone = Set(
            machines.members.filter { !machines.keepsFlows($1, at: now) }.keys.map(\.bytes.prefix64)
        )
        let former = nextHops
        nextHops = [:]
        prefixes = [:]
        anycastRoutes = []
        for (address, all) in holders.sorted(by: { $0.key < $1.key }) {
            var served = all
            served.removeServices(onlyOn: gone)
            let ready = served.machines { candidates[$0] != nil }.compactMap { candidates[$0] }
                .avoiding(cluster.coordinator.machinesOutOfService)
            let own = ready.filter { $0.machine == machines.id }
            let hop = RouteNextHop.choose(
                among: own.isEmpty ? ready : own, current: former[address], at: now)
            let prefix = IPPrefix(host: address)
            nextHops[address] = hop
            if let hop { prefixes[hop.machine, default: []].append(prefix) }
            var route = machines.anycastRoute(prefix, via: hop, keepers: keepers, at: now)
            route.ports = served.ports
            anycastRoutes.append(route)
        }
    }

    /// Updates ``usable``, and returns the Services at each address.
    private mutating func assignAddresses(in range: IPPrefix, besides reserved: Set<IPAddress>)
        -> [IPAddress: ServedAddress]
    {
        var holders: [IPAddress: ServedAddress] = [:]
        usable = published.filter { service in
            guard service.kind == .balanced, let address = service.addresses.first else {
                return true
            }
            return service.addresses.allSatisfy { range.contains($0) && !reserved.contains($0) }
                && holders[address, default: ServedAddress()].add(service)
        }
        return holders
    }
}
