import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

struct APIRouting: Sendable {
    /// The servers that have the address.
    var servers: [NodeID] = []
    var nextHop: RouteNextHop?
    var route: AnycastRoute?
}

/// A virtual IPv4 address for the Kubernetes API that every node routes to a healthy server.
///
/// It is the highest host address in the mesh's address range, and no machine claims it. A ready
/// server assigns it to its own interface. Every other node routes it to one ready server. That
/// route allows packets both to and from the address, so it needs no ARP or election, and nodes
/// need not agree. If the server fails, the route moves to another one and clients reconnect.
extension Cluster {
    /// The DNS name of the control plane. No machine can have it.
    package static let controlPlaneName: String = "api"

    /// Returns `nil` if the address range has no room for the address.
    package static func serviceAddress(in plan: IPPrefix) -> IPAddress? {
        guard case .v4(let network) = plan.address, (8...28).contains(plan.length) else {
            return nil
        }
        return .v4(network | (UInt32.max >> UInt32(plan.length)) &- 1)
    }

    /// Set if the cluster runs Kubernetes, whose API certificates include this address.
    func serviceAddress(in plan: IPPrefix) -> IPAddress? {
        kind.isKubernetes ? Self.serviceAddress(in: plan) : nil
    }

    /// The address that this node routes. A machine without `--cluster`, such as an operator's
    /// laptop, routes it too, unless it is assigned to a machine.
    package func routedServiceAddress(_ machines: MachineDirectory) -> IPAddress? {
        guard kind == .none else { return serviceAddress(in: machines.ipv4Range) }
        return Self.serviceAddress(in: machines.ipv4Range).flatMap { address in
            machines.members.values.contains { $0.ipv4 == address } ? nil : address
        }
    }

    /// The address as a prefix if this node routes it to `server`, and otherwise nothing.
    package func servicePrefixes(of server: NodeID, _ machines: MachineDirectory) -> [IPPrefix] {
        guard server == api.nextHop?.machine, let address = routedServiceAddress(machines) else {
            return []
        }
        return [IPPrefix(host: address)]
    }

    mutating func updateAPIServers(in plan: IPPrefix) {
        guard kind == .none || serviceAddress(in: plan) != nil else { return }
        // `kubeadm init` connects to this address before any server is ready.
        let isBootstrapping = summary?.phase == .starting && summary?.isOwner == true
        api.servers = isBootstrapping ? [node] : coordinator.readyServers
    }

    /// Selects a server, as for a subnet with several routers.
    mutating func routeAPI(_ machines: MachineDirectory, _ paths: PathFinder, at now: BootInstant) {
        let servers = api.servers
        var candidates =
            servers.contains(node)
            ? [RouteCandidate(node)]
            : servers.flatMap { machines.routeCandidate($0, paths, at: now) }.avoiding(
                coordinator.machinesOutOfService)
        // Packets to an absent server start a search for it.
        if candidates.isEmpty {
            candidates = servers.map { RouteCandidate($0, isResponsive: false) }
        }
        api.nextHop = RouteNextHop.choose(among: candidates, current: api.nextHop, at: now)
        api.route = nil
        guard api.nextHop != nil, let address = routedServiceAddress(machines) else { return }
        // A server that is no longer ready has removed the address, but an absent one may have it.
        let absent = self.servers.filter { machines.members[$0]?.isPresent == false }
        api.route = machines.anycastRoute(
            IPPrefix(host: address), via: api.nextHop,
            keepers: machines.keepers(among: Set(servers + absent), at: now), at: now)
    }
}
