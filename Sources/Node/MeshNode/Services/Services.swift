import Ledger
import MeshBase
import NetAddress
import WireGuard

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
    var usable: [MeshService] = []
    var nextHops: [IPAddress: RouteNextHop] = [:]
    /// The inverse of ``nextHops``.
    var prefixes: [NodeID: [IPPrefix]] = [:]
    var anycastRoutes: [AnycastRoute] = []
    var probes = FailoverProbes()
    /// When to route the Services and the Kubernetes API again.
    var deadline: BootInstant?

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
}
