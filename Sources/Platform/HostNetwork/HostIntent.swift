import LinuxIO
import MeshNode
import NetAddress

/// What the settings and the mesh require of the host, whatever state the host is in.
///
/// An intent with nothing but its interface requires that everything be removed.
package struct HostIntent: Codable, Hashable, Sendable {
    /// The name of the TUN interface. It also identifies the tables and rules that belong to it.
    package var interface: String
    /// Whether the interface should be up.
    package var isRunning: Bool = false
    package var addresses: [InterfaceAddress] = []
    /// Addresses that were assigned earlier. Addresses that other programs add are left alone.
    package var retiredAddresses: Set<InterfaceAddress> = []
    /// Destinations that the main table routes to the interface.
    package var routes: [IPPrefix] = []
    /// Destinations that must not follow the default route; see ``LeakGuard``.
    package var unreachable: [IPPrefix] = []
    /// The zone whose DNS queries must not leave the machine; see ``ZoneBlock``.
    package var blockedZone: String?
    /// Whether the routes and the table of an earlier intent stay in the kernel as they are.
    var keepsLeakGuard: Bool = false
    var keepsZoneBlock: Bool = false
    /// These two decide what stays after a clean stop.
    package var protection: HostProtection = HostProtection()
    package var lasting: LastingSettings = LastingSettings()
    /// `nil` for a plain tunnel.
    package var forwarding: ForwardingIntent?
    /// `nil` for a plain tunnel.
    package var ingress: IngressIntent?
    /// Whether the table of an earlier ``ingress`` stays in the kernel as it is.
    var keepsIngress: Bool = false
    /// `nil` unless this machine uses an exit node.
    package var exit: ExitIntent?
    package var tunnel: TunnelIntent?
    /// Which input chains of other firewalls get a rule that accepts the interface's traffic.
    package var opensInput: OpeningPolicy = .never
    /// Whether other firewalls get a rule that accepts multicast DNS, if they drop it.
    package var opensMulticastDNS: Bool = false
    /// A UDP port to accept on all interfaces.
    private(set) var openPort: UInt16?

    /// Only a node's intent is encoded, so a decoded one has no tunnel and opens no port.
    private enum CodingKeys: String, CodingKey {
        case interface, isRunning, addresses, retiredAddresses, routes, forwarding, exit, opensInput
        case ingress, opensMulticastDNS, unreachable, protection, lasting
    }

    package init(interface: String) {
        self.interface = interface
    }

    /// An intent without an interface, which only opens a UDP port in the host's firewall.
    package init(openingPort port: UInt16) {
        interface = Flow.input(toUDPPort: port).opening.name
        openPort = port
    }

    /// The intent that removes everything that this one has added.
    var removal: HostIntent {
        var removal = HostIntent(interface: interface)
        removal.tunnel = tunnel
        removal.tunnel?.routes = []
        return removal
    }
}

/// What a node protects from hosts outside the mesh.
package struct IngressIntent: Codable, Hashable, Sendable {
    /// The mesh's address ranges.
    package var ranges: [IPPrefix]
    /// The machine's own subnets that lie within ``ranges``.
    package var overlap: RangeOverlap = RangeOverlap()
    /// The servers whose addresses lie within ``ranges``, but are not in use in the mesh. Sorted.
    package var outsideServers: [OutsideServer] = []
    /// The networks that the operator has exempted.
    package var trusted: [IPPrefix] = []
    /// The networks that may query the DNS server.
    package var dnsClients: [IPPrefix] = []
    /// The TCP ports of the cluster, if they are closed.
    package var closedPorts: [UInt16] = []
    /// The NodePorts of the Services that only the mesh may reach.
    package var tcpNodePorts: Set<UInt16> = []
    package var udpNodePorts: Set<UInt16> = []
    /// Whether the node runs Kubernetes, which listens on every address and outlives the node.
    package var hasKubernetes: Bool = false
    package var serviceRange: IPPrefix?
    /// The range that the cluster's Services are known to use. ``serviceRange`` is only the default.
    package var usedServiceRange: IPPrefix?

    package init(ranges: [IPPrefix]) { self.ranges = ranges }
}

/// A DNS server, a proxy or a peer that the machine must reach without the tunnel.
///
/// A DHCP server can choose the address of the first, and through it those of the others. Only
/// connections from this machine to these ports are therefore exempt.
package struct OutsideServer: Codable, Hashable, Sendable {
    package var address: IPAddress
    /// For UDP and TCP.
    package var ports: Set<UInt16>

    package init(_ address: IPAddress, ports: Set<UInt16>) {
        self.address = address
        self.ports = ports
    }
}

/// What a node forwards between the mesh and other networks.
package struct ForwardingIntent: Codable, Hashable, Sendable {
    package var subnets: [PrefixMapping] = []
    /// The members in ``subnets``. A standby often knows no other host than the active router, whose
    /// failure must not count as the standby's own.
    package var memberAddresses: [IPAddress] = []
    package var masquerades: Bool = true
    package var offersExit: Bool = false
    /// Whether peers can query this node's DNS server, as the users of an exit node do.
    package var servesDNS: Bool = true
    /// This machine's pod networks.
    package var pods: [IPPrefix] = []
    /// Whether the pod network is the node's own.
    package var managesPods: Bool = false
    /// Whether the node may open the firewall for the pods of another CNI plugin.
    package var opensForOtherPods: Bool = false

    package init() {}
}

/// How a machine uses its exit node.
package struct ExitIntent: Codable, Hashable, Sendable {
    /// The node's own packets carry this mark, which keeps them out of the tunnel. It uses no bits of
    /// Kubernetes (0x4000, 0x8000), Cilium (0x0F00), Calico or Tailscale (above 0xFFFF).
    package static let mark: UInt32 = 0x2056

    package var path: InternetPath
    /// Whether the kill switch is on. It stays in the kernel if the node crashes.
    package var blocks: Bool
    /// The UDP and TCP port on which peers connect.
    package var port: UInt16
    /// Whether peers also connect to TCP port 443.
    package var listensTLS: Bool = false
    /// DNS servers that programs may query directly. Queries to other servers are redirected to this
    /// node; `nil` turns that off.
    package var directDNSServers: [IPAddress]?

    package init(path: InternetPath, blocks: Bool, port: UInt16) {
        self.path = path
        self.blocks = blocks
        self.port = port
    }
}

/// The routes of a plain tunnel that are not in the main table, as wg-quick(8) sets them up.
package struct TunnelIntent: Hashable, Sendable {
    package var routes: [IPPrefix]
    package var table: UInt32
    /// Whether packets without the mark `table` are looked up in the table.
    package var hasRules: Bool
    /// Whether ``TunnelDNS`` has to be undone.
    let hasDNS: Bool

    package init(routes: [IPPrefix], table: UInt32, hasRules: Bool, hasDNS: Bool = false) {
        self.hasDNS = hasDNS
        self.routes = routes
        self.table = table
        self.hasRules = hasRules
    }
}
