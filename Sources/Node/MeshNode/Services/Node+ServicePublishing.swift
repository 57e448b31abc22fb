import ClusterModel
import Ledger
import MeshBase

/// A server's part in publishing Kubernetes Services.
extension Node {
    /// The key of the cluster fact that has a server's ``LoadBalancerScope``. If absent, it is `all`.
    private static let scopeKey: String = ServiceShard.keyPrefix + "scope"

    /// What a ready server plans its Services with; `nil` on any other machine.
    package var serviceEnvironment: ServicePlan.Environment? {
        let machines = machines
        guard cluster.coordinator.readyServers.contains(id), cluster.hold == nil else { return nil }
        let view = cluster.coordinator.view
        var environment = ServicePlan.Environment(
            zone: configuration.zone, range: machines.ipv4Range)
        environment.reserved = machines.reservedIPv4s.union(guests.book.ipv4s)
        for server in view.members { environment.machines[server.name] = server.node }
        for agent in view.agents { environment.machines[agent.name] = agent.node }
        for (name, listed) in cluster.coordinator.adoptedNames {
            environment.machines[name] = environment.machines[listed]
        }
        for service in services.published where service.kind == .balanced {
            environment.published["\(service.namespace)/\(service.name)"] = service.addresses.first
        }
        let hostnames = machines.hostnames
        environment.reservedNames = Set(
            cluster.servers.compactMap { hostnames[$0]?.lowercased() } + [Cluster.controlPlaneName])
        environment.servers = cluster.servers
        environment.clusterIPs = cluster.kind.serviceRange
        environment.classOnlyServers = environment.servers.filter {
            ($0 == id ? machines.settings.loadBalancer : publishedScope(of: $0)) == .meshClass
        }.map { hostnames[$0] ?? $0.short }
        return environment
    }

    /// The publisher for objects that are listed from now on.
    package var servicePublisher: ServicePublisher {
        ServicePublisher(
            before: ServiceShard.keys.reduce(into: [:]) {
                $0[$1] = ServiceShard.newest($1, of: cluster.servers, in: records.ledger)
            })
    }

    /// Publishes this server's Services. Call it inside ``perform(at:into:_:)``.
    ///
    /// - Returns: `false` if another server has published a different list from newer objects.
    package mutating func publish(
        services list: [MeshService], with publisher: inout ServicePublisher
    )
        -> Bool
    {
        let scope = machines.settings.loadBalancer
        if scope != publishedScope(of: id) {
            context.publishFact(Self.scopeKey, Array(scope.rawValue.utf8))
        }
        var isCurrent = true
        for (key, content) in zip(ServiceShard.keys, ServiceShard.contents(of: list).contents) {
            let newest = ServiceShard.newest(key, of: cluster.servers, in: records.ledger)
            guard let shard = publisher.shard(key, content: content, newest: newest) else {
                continue
            }
            isCurrent = isCurrent && shard.content == content
            context.publishFact(key, shard.encoded)
        }
        return isCurrent
    }

    /// Publishes a list that was read from the cluster just now.
    package mutating func publish(services list: [MeshService]) -> Bool {
        var publisher = servicePublisher
        return publish(services: list, with: &publisher)
    }

    private func publishedScope(of server: NodeID) -> LoadBalancerScope {
        let entry = records.ledger.entry(
            bucket: LedgerBucket.cluster, key: Self.scopeKey, owner: server)
        return LoadBalancerScope(rawValue: String(decoding: entry?.value ?? [], as: UTF8.self))
            ?? .all
    }
}
