import MeshBase

/// The findings about the host, its firewall and what it forwards.
extension FindingCode {
    /// The node could not change an address, route, sysctl or firewall rule.
    package static let hostChangeFailed = Self("host-change-failed", .interface, .problem)
    /// The node could not read the host's network configuration.
    package static let hostUnreadable = Self("host-unreadable", .interface, .problem)
    /// IPv6 is disabled on this machine.
    package static let ipv6Disabled = Self("ipv6-disabled", .interface, .problem, .note)
    /// The firewall drops forwarded traffic or that of pods, or has a rule that may do so.
    package static let forwardingBlocked = Self("forwarding-blocked", .interface, .problem, .note)
    /// The kernel lacks a [build option](docs/reference/kernels.md#build-options). It is a problem
    /// if a configured feature needs that option.
    package static let kernelFeatureMissing = Self(
        "kernel-feature-missing", .interface, .problem, .note)
    /// The firewall drops this machine's connections to the mesh, or the node's own UDP packets. It
    /// is a problem if it drops the connections and has no rule for the interface.
    package static let outputBlocked = Self("output-blocked", .interface, .problem, .note)
    /// Another program's policy rule or route keeps packets for a member from the mesh interface.
    package static let meshRouteOverridden = Self("mesh-route-overridden", .interface, .problem)
    /// A strict `rp_filter` keeps the node from using a standby uplink.
    package static let standbyUplinkFiltered = Self("standby-uplink-filtered", .interface, .note)
    /// A machine that uses an exit node cannot accept TCP or pings from the Internet.
    package static let inboundTCPBlocked = Self("inbound-tcp-blocked", .interface, .note)
    /// No peer is online, and the firewall drops inbound multicast DNS. It is a problem if the node
    /// is on a private network, and has neither a configured peer nor a working DHT.
    package static let multicastBlocked = Self("mdns-blocked", .firewall, .problem, .note)
    /// A subnet route is advertised or accepted, and works.
    package static let routeActive = Self("route-active", .routes, .good, vouchesForSection: true)
    /// A peer advertises a route that this machine does not accept.
    package static let routeNotAccepted = Self("route-not-accepted", .routes, .note)
    /// No peer accepts a route that this machine advertises.
    package static let routeUnused = Self("route-unused", .routes, .note)
    /// An accepted route cannot be used here.
    package static let routeRejected = Self("route-rejected", .routes, .note)
    /// No router of an accepted route responds.
    package static let routeUnreachable = Self("route-unreachable", .routes, .waiting)
    /// A subnet router is online, but does not reach its subnet.
    package static let routeNotForwarded = Self("route-not-forwarded", .routes, .problem)
    /// This machine stopped advertising a subnet that it cannot forward to.
    package static let routeDetached = Self("route-detached", .routes, .note)
    /// This machine has no route to a subnet that it advertises.
    package static let subnetRouteMissing = Self("subnet-route-missing", .routes, .problem, .note)
    /// This machine is an exit node.
    package static let exitAdvertised = Self(
        "exit-advertised", .exit, .good, vouchesForSection: true)
    /// Internet traffic uses the exit node.
    package static let exitActive = Self("exit-active", .exit, .good, vouchesForSection: true)
    /// The selected exit node does not forward traffic.
    package static let exitUnavailable = Self(
        "exit-unavailable", .exit, .problem, explainedBy: [.captivePortal])
    /// A captive portal blocks the connection to the exit node.
    package static let captivePortal = Self("captive-portal", .exit, .problem)
    /// This exit node has no default route.
    package static let exitNoDefaultRoute = Self(
        "exit-no-default-route", .exit, .problem, text: "this exit node has no default route",
        remedy: Remedy(.manual("connect this machine to the Internet"))
            .or(.set("no-offer-exit")))
    /// This exit node does not forward to the public subnet of its uplink.
    package static let exitClosedSubnet = Self("exit-closed-subnet", .exit, .note)
    /// This exit node does not serve DNS.
    package static let exitNoDNS = Self(
        "exit-no-dns", .exit, .note,
        text: "this exit node does not serve DNS to the mesh, so its users have no DNS",
        remedy: Remedy(.set("dns", "on"))
            .or(.manual("set dns-upstream on each of its users")))
    /// Hosts on the uplink cannot use the exit node through this machine.
    package static let exitUplinkHosts = Self("exit-uplink-hosts", .exit, .note)
    /// Another program's policy rule conflicts with the exit node.
    package static let exitPolicyRule = Self("exit-policy-rule", .exit, .problem)
    /// A static route bypasses the exit node.
    package static let exitStaticRoute = Self("exit-static-route", .exit, .note)
    /// The local network has assigned a public range, which stays in the exit node's tunnel.
    package static let exitPublicLAN = Self("exit-public-lan", .exit, .note)
    /// This machine has a route to a pod subnet.
    package static let podsReachable = Self("pods-reachable", .pods, .good, vouchesForSection: true)
    /// A pod subnet is unreachable. Calico and Cilium need
    /// [these settings](docs/reference/calico-and-cilium.md).
    package static let podsUnreachable = Self("pods-unreachable", .pods, .problem)
}
