import MeshBase
import NetAddress
import PathDiscovery

extension Services {
    /// Selects a machine for each address, as for a subnet with several routers.
    mutating func route(
        besides guests: GuestTable, _ machines: MachineDirectory, _ paths: PathFinder,
        at now: BootInstant
    ) {
        guard !published.isEmpty || !usable.isEmpty else { return }
        let (node, range) = (machines.id, machines.ipv4Range)
        let candidates = nextHopCandidates(machines, paths, at: now)
        var taken = machines.reservedIPv4s.union(guests.ipv4s)
        usable = published.filter { service in
            service.kind != .balanced
                || service.addresses.allSatisfy { range.contains($0) && taken.insert($0).inserted }
        }
        let former = nextHops
        (nextHops, prefixes) = ([:], [:])
        for service in usable where service.kind == .balanced {
            let ready =
                service.machines.contains(node.bytes.prefix64)
                ? [RouteCandidate(node)] : service.machines.compactMap { candidates[$0] }
            guard let address = service.addresses.first,
                let hop = RouteNextHop.choose(among: ready, current: former[address], at: now)
            else { continue }
            nextHops[address] = hop
            prefixes[hop.machine, default: []].append(IPPrefix(host: address))
        }
    }
}
