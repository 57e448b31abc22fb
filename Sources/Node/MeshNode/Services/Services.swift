import AccessPolicy
import DNS
import Ledger
import MeshBase
import NetAddress
import PathDiscovery

/// The node component that resolves and routes Kubernetes Services.
///
///     Services, EndpointSlices and Ingresses, on each server      ServicePlan
///          |
///     the ledger                                                  MeshService, ServiceShard
///          |
///     DNS records, and a next hop for each address                Services
struct Services: Sendable {
    private var shards: [[UInt8]] = []
    private(set) var published: [MeshService] = []
    /// ``published``, without the Services whose address belongs to a machine or a guest.
    private(set) var usable: [MeshService] = []
    private(set) var nextHops: [IPAddress: RouteNextHop] = [:]
    /// The inverse of ``nextHops``.
    private(set) var prefixes: [NodeID: [IPPrefix]] = [:]

    var clusterIPs: MeshService? { published.first { $0.kind == .clusterIPs } }
    var addresses: Set<IPAddress> {
        Set(usable.filter { $0.kind == .balanced }.flatMap(\.addresses))
    }

    /// Keeps the list while no server is known.
    mutating func read(_ ledger: LedgerState, servers: [NodeID]) {
        let newest = ServiceShard.keys.map {
            ServiceShard.newest($0, of: servers, in: ledger)?.content ?? []
        }
        guard !servers.isEmpty, newest != shards else { return }
        shards = newest
        published = newest.flatMap(MeshService.list).sorted {
            ($0.namespace, $0.name) < ($1.namespace, $1.name)
        }
    }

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

    func directory(of node: NodeID) -> [AccessDirectory.Service] {
        usable.compactMap { service in
            guard let prefix = service.prefixes.first else { return nil }
            let isLocal = service.machines.contains(node.bytes.prefix64)
            return switch service.kind {
            case .balanced:
                .init(
                    name: "svc/\(service.namespace)/\(service.name)",
                    prefix: IPPrefix(host: prefix.address), isLocal: isLocal)
            case .clusterIPs:
                .init(name: AccessSelector.clusterIPs, prefix: prefix, isLocal: isLocal)
            case .external, .ingress: nil
            }
        }
    }

    /// - Parameter reserved: the names that an alias cannot have.
    func records(in zone: DNSName, besides reserved: Set<DNSName>) -> (
        hosts: [HostEntry], records: [ResourceRecord]
    ) {
        var (hosts, records) = ([HostEntry](), [ResourceRecord]())
        for service in usable where service.kind != .clusterIPs && !service.prefixes.isEmpty {
            for alias in service.aliases
            where DNSName(alias)?.appending(zone).map(reserved.contains) == false {
                hosts.append(HostEntry(name: alias, addresses: service.addresses, isAlias: true))
            }
            guard let name = service.dnsName, let target = DNSName(name)?.appending(zone) else {
                continue
            }
            hosts.append(
                HostEntry(
                    name: name, addresses: service.addresses, isAlias: service.kind != .balanced))
            for port in service.ports {
                // As in the cluster's own zone, the Service's name lists every port.
                let named =
                    MachineRecord.isValidHostname(port.name)
                    ? DNSName("_\(port.name)._\(port.isUDP ? "udp" : "tcp")")?.appending(target)
                    : nil
                let location = ServiceLocation(
                    priority: 0, weight: 100, port: port.number, target: target)
                records += [target, named].compactMap { $0 }.map {
                    ResourceRecord($0, .srv(location), ttl: NameTable.positiveTTL)
                }
            }
        }
        return (hosts, records)
    }
}
