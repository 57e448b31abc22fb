import NetAddress

/// A network interface, with the attributes that determine where its packets go.
package struct NetworkLink: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// Hardware, or an interface stacked on ``NetworkLink/lower``, such as a VLAN.
        case plain
        /// A TUN or TAP interface of a virtual machine or a VPN.
        case tun
        /// One end of a veth pair. The other end is ``NetworkLink/lower`` if it is in this
        /// namespace.
        case veth
        /// A bridge, a bond or a team.
        case bridge
        /// Encapsulates packets and sends them via ``NetworkLink/lower`` or to
        /// ``NetworkLink/endpoints``.
        case tunnel
        /// Holds addresses and sends nothing.
        case dummy
    }

    package var index: UInt32
    package var kind: Kind
    /// The parent interface in the same namespace.
    package var lower: UInt32?
    /// The bridge that this interface is a port of.
    package var master: UInt32?
    package var addresses: [IPAddress]
    /// The local and remote addresses of a tunnel, if they are fixed.
    package var endpoints: [IPAddress]
    package var name: String

    package init(
        index: UInt32, kind: Kind = .plain, lower: UInt32? = nil, master: UInt32? = nil,
        addresses: [IPAddress] = [], endpoints: [IPAddress] = [], name: String = ""
    ) {
        self.index = index
        self.name = name
        self.kind = kind
        self.lower = lower
        self.master = master
        self.addresses = addresses
        self.endpoints = endpoints
    }
}

/// A unicast route of any table.
package struct NetworkRoute: Hashable, Sendable {
    package struct Hop: Hashable, Sendable {
        package var interface: UInt32
        package var gateway: IPAddress?

        package init(interface: UInt32, gateway: IPAddress? = nil) {
            self.interface = interface
            self.gateway = gateway
        }
    }

    package var destination: IPPrefix
    package var hops: [Hop]
    /// The kernel adds and removes this route with an interface address.
    package var isAutomatic: Bool

    package init(destination: IPPrefix, hops: [Hop], isAutomatic: Bool = false) {
        self.destination = destination
        self.hops = hops
        self.isAutomatic = isAutomatic
    }
}

/// Where the packets sent on an interface go.
package enum LinkRole: Hashable, Sendable {
    /// To other machines.
    case uplink
    /// To local containers and VMs, or nowhere.
    case local
    /// Into the mesh: this is the mesh interface, or one that runs over it.
    case overlay
}

/// Distinguishes underlay interfaces from those that run over the mesh, such as a cluster's pod
/// network. A path over one of the latter would be a routing loop.
package struct LinkTopology: Sendable {
    let links: [UInt32: NetworkLink]
    private let ports: [UInt32: [UInt32]]
    private let gateways: [UInt32: [IPAddress]]
    private let interfaces: [IPAddress: UInt32]
    private let own: UInt32?
    package private(set) var roles: [UInt32: LinkRole] = [:]

    /// - Parameters:
    ///   - own: the index of the mesh interface; `nil` if there is none.
    ///   - egress: returns the interface that the kernel uses to reach an address.
    package init(
        links: [NetworkLink], routes: [NetworkRoute], own: UInt32?,
        egress: (IPAddress) -> UInt32?
    ) {
        self.links = Dictionary(links.map { ($0.index, $0) }, uniquingKeysWith: { $1 })
        self.own = own
        ports = Dictionary(grouping: links.filter { $0.master != nil }, by: { $0.master ?? 0 })
            .mapValues { $0.map(\.index) }
        interfaces = Dictionary(
            links.flatMap { link in link.addresses.map { ($0, link.index) } },
            uniquingKeysWith: { first, _ in first })
        gateways = routes.flatMap(\.hops).reduce(into: [:]) { gateways, hop in
            guard let gateway = hop.gateway else { return }
            gateways[hop.interface, default: []].append(gateway)
        }
        for link in links { roles[link.index] = role(of: link.index, above: [], egress) }
    }

    func ports(of bridge: UInt32) -> [NetworkLink] {
        (ports[bridge] ?? []).compactMap { links[$0] }
    }

    /// An unknown interface counts as an uplink.
    package func role(of index: UInt32) -> LinkRole { roles[index] ?? .uplink }

    /// The interfaces whose addresses are advertised to peers. A container bridge counts only if
    /// there is no uplink, because a machine that is itself a container may have its uplink in one.
    package var announced: Set<UInt32> {
        let addressed = links.values.filter { $0.addresses.contains { !$0.isLinkLocal } }
        let uplinks = addressed.filter { role(of: $0.index) == .uplink }
        let chosen = uplinks.isEmpty ? addressed.filter { role(of: $0.index) == .local } : uplinks
        return Set(chosen.map(\.index))
    }

    /// Returns the pod bridges and their ports. No peer can be discovered there, and workloads
    /// should not receive the node's announcements.
    ///
    /// - Parameter networks: this machine's pod networks.
    package func podLinks(_ networks: [IPPrefix]) -> Set<UInt32> {
        let bridges = links.values.filter { link in
            link.name == Self.podBridge
                || link.kind == .bridge && role(of: link.index) != .uplink
                    && link.addresses.contains { address in
                        networks.contains { $0.contains(address) }
                    }
        }
        return Set(bridges.flatMap { [$0.index] + (ports[$0.index] ?? []) })
    }

    /// The CNI bridge plugin's default name, which exists before the pod network is known.
    private static let podBridge = "cni0"

    /// - Parameter above: the interfaces already visited, for loop detection. A loop counts as
    ///   local.
    private func role(
        of index: UInt32, above: Set<UInt32>, _ egress: (IPAddress) -> UInt32?
    ) -> LinkRole {
        if index == own { return .overlay }
        if let known = roles[index] { return known }
        guard let link = links[index] else { return .uplink }
        guard !above.contains(index), above.count < Self.depth else { return .local }
        let here = above.union([index])
        // If another program forwards the packets, they may end up anywhere, including the mesh.
        let unknown: LinkRole = own == nil ? .local : .overlay
        switch link.kind {
        case .dummy:
            return .local
        case .plain, .tun:
            return link.lower.map { role(of: $0, above: here, egress) } ?? .uplink
        case .veth:
            guard let other = link.lower else { return .uplink }
            return links[other]?.master.map { role(of: $0, above: here, egress) } ?? unknown
        case .bridge:
            let portRoles = (ports[index] ?? []).map { port in
                // A veth port connects to a container, and a TAP port to a VM.
                [.veth, .tun].contains(links[port]?.kind)
                    ? .local : role(of: port, above: here, egress)
            }
            if portRoles.contains(.uplink) { return .uplink }
            if portRoles.contains(.overlay) { return .overlay }
            return gateways[index] == nil ? .local : .uplink
        case .tunnel:
            if let lower = link.lower { return role(of: lower, above: here, egress) }
            // Some tunnels have no fixed remote and send to the gateway of each route.
            let ends = link.endpoints + (gateways[index] ?? [])
            let carriers = ends.compactMap { interfaces[$0] ?? egress($0) }.filter { $0 != index }
            if carriers.isEmpty { return unknown }
            return carriers.contains { role(of: $0, above: here, egress) == .overlay }
                ? .overlay : .uplink
        }
    }

    /// Deeper than any real interface stack.
    private static let depth = 16

    /// The interfaces that the kernel would delete along with the mesh interface.
    package var dependentLinks: [UInt32] {
        own == nil ? [] : links.values.filter { $0.lower == own }.map(\.index).sorted()
    }

    /// Returns the routes of other programs that would be deleted along with the mesh interface.
    package func dependentRoutes(among routes: [NetworkRoute]) -> [IPPrefix] {
        routes.filter { route in
            !route.isAutomatic && route.hops.contains { $0.interface == own }
        }.map(\.destination)
    }
}
