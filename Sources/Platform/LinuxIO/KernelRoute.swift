import NetAddress

/// An entry of one of the kernel's routing tables.
package struct KernelRoute: Hashable, Sendable {
    /// `RTN_*` of <linux/rtnetlink.h>.
    package enum Kind: UInt8, Sendable {
        case unicast = 1
        /// Delivers to this machine's sockets, as a transparent proxy needs.
        case local = 2
        case blackhole = 6
        case unreachable = 7
        case prohibit = 8
        /// Continues the lookup with the next policy rule.
        case `throw` = 9
    }

    /// The protocol number, which identifies the program that added a route or a policy rule.
    package struct Origin: Hashable, Sendable {
        package let number: UInt8

        package static let kernel: Origin = Origin(number: 2)
        /// Configured by the operator in a network manager.
        package static let `static`: Origin = Origin(number: 4)
        package static let routerAdvertisement: Origin = Origin(number: 9)
        package static let dhcp: Origin = Origin(number: 16)
        /// Added by the reconciler. No program in iproute2's list uses 117 to 119.
        package static let node: Origin = Origin(number: 117)
        /// A route to another machine's pods. It persists while the node restarts.
        package static let pods: Origin = Origin(number: 118)
        /// A route to Kubernetes Services on a machine without a default route.
        package static let services: Origin = Origin(number: 119)

        package init(number: UInt8) {
            self.number = number
        }
    }

    package struct Hop: Hashable, Sendable {
        package var interface: UInt32
        /// `nil` for on-link destinations.
        package var gateway: IPAddress?

        package init(interface: UInt32, gateway: IPAddress? = nil) {
            self.interface = interface
            self.gateway = gateway
        }
    }

    package static let mainTable: UInt32 = 254

    package var destination: IPPrefix
    /// Empty unless the route is unicast.
    package var hops: [Hop]
    package var kind: Kind
    package var table: UInt32
    /// 0 selects the kernel's default.
    package var metric: UInt32
    package var origin: Origin

    package init(
        _ destination: IPPrefix, hops: [Hop] = [], kind: Kind = .unicast,
        table: UInt32 = mainTable, metric: UInt32 = 0, origin: Origin = .node
    ) {
        self.destination = destination
        self.hops = hops
        self.kind = kind
        self.table = table
        self.metric = metric
        self.origin = origin
    }

    /// Whether the route is marked as coming from DHCP or a router advertisement. The kernel marks an
    /// advertised on-link prefix as its own. Some DHCP clients set no mark.
    package var isAnnounced: Bool {
        origin == .dhcp || origin == .routerAdvertisement
            || origin == .kernel && !destination.address.isIPv4
    }

    /// Whether a node added the route and removes it when it stops.
    package var isTransient: Bool { origin == .node || origin == .services }

    package func uses(_ interface: UInt32?) -> Bool { hops.contains { $0.interface == interface } }
}

/// The next hop of a default route.
package struct DefaultRoute: Hashable, Sendable {
    package var isIPv4: Bool
    /// `nil` on links that need none.
    package var gateway: IPAddress?
    package var interface: UInt32

    package init(isIPv4: Bool, gateway: IPAddress?, interface: UInt32) {
        self.isIPv4 = isIPv4
        self.gateway = gateway
        self.interface = interface
    }
}

extension [KernelRoute] {
    /// Returns the main table's default route with the lowest metric for each family, IPv4 first.
    ///
    /// - Parameter excluded: The interfaces whose routes to ignore.
    package func defaultRoutes(except excluded: Set<UInt32> = []) -> [DefaultRoute] {
        let candidates = filter { route in
            route.table == KernelRoute.mainTable && route.destination.length == 0
                && route.hops.first.map { !excluded.contains($0.interface) } == true
        }
        return [true, false].compactMap { isIPv4 in
            candidates.filter { $0.destination.address.isIPv4 == isIPv4 }
                .min { $0.metric < $1.metric }?.hops.first
                .map { DefaultRoute(isIPv4: isIPv4, gateway: $0.gateway, interface: $0.interface) }
        }
    }
}
