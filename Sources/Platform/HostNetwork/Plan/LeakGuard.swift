import LinuxIO
import MeshBase
import MeshNode
import NetAddress

/// Keeps packets for the mesh from following the default route while the tunnel has no route for them.
///
/// Each destination has an unreachable route in the main table, with a metric so high that any other
/// route to that network wins. The route needs no interface, so it stays if the node crashes.
enum LeakGuard {
    /// The metric identifies the interface, because a host can be in several meshes.
    static let metrics: ClosedRange<UInt32> = 0xF056_0000...0xF056_FFFF

    static func metric(for interface: String) -> UInt32 {
        metrics.lowerBound + (PinnedRoutes.table(for: interface) - PinnedRoutes.tables.lowerBound)
    }

    static func routes(for intent: HostIntent) -> [KernelRoute] {
        intent.unreachable.map {
            KernelRoute($0, kind: .unreachable, metric: metric(for: intent.interface))
        }
    }
}

extension KernelRoute {
    /// Whether the route is the ``LeakGuard`` of any node.
    var isLeakGuard: Bool {
        origin == .node && kind == .unreachable && LeakGuard.metrics.contains(metric)
    }
}

/// What a node's host needs in order to leak nothing without the node.
package struct HostProtection: Codable, Hashable, Sendable {
    package var networks: ProtectedNetworks = ProtectedNetworks()
    /// The servers within ``networks`` that the machine reaches without the mesh.
    package var outsideServers: [IPAddress] = []
    /// The mesh's DNS zone, if the node configures the system resolver.
    package var zone: String?

    package init() {}

    /// Splits the networks into prefixes that omit ``outsideServers``.
    package func sparingServers(_ networks: [IPPrefix]) -> [IPPrefix] {
        outsideServers.reduce(networks) { rest, server in
            rest.flatMap { $0.without(IPPrefix(host: server)) }
        }
    }
}

extension HostIntent {
    /// The intent of a node that is not running: after a clean stop, and from boot until its start.
    ///
    /// - Parameter isBoot: whether Kubernetes has yet to start.
    package init(
        stopped interface: String, _ protection: HostProtection, _ settings: LastingSettings,
        isBoot: Bool = false
    ) {
        self.init(interface: interface)
        let networks = protection.networks.remaining(under: settings)
        let services = isBoot ? [networks.serviceRange].compactMap { $0 } : []
        unreachable = protection.sparingServers(networks.all + services)
        blockedZone = settings.isInstalled ? protection.zone : nil
        guard settings.hasKillSwitch else { return }
        var killSwitch = ExitIntent(path: .nowhere, blocks: true, port: 0)
        killSwitch.directDNSServers = []
        exit = killSwitch
    }

    /// The unreachable subnets that no route to the interface covers, because they have no router.
    var orphanedSubnets: [IPPrefix] {
        let subnets = protection.networks.subnets + protection.networks.clusterNetworks
        return unreachable.filter { subnets.cover($0) && !routes.cover($0) }
    }
}
