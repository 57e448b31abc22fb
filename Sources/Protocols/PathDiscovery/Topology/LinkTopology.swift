import NetAddress

/// A network device of this machine, as far as it tells where packets go that leave by it.
package struct NetworkLink: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// Hardware, or a device that is stacked on ``NetworkLink/lower``, such as a VLAN.
        case plain
        /// Read and written by a program: a virtual machine or a VPN.
        case tun
        /// One end of a veth pair; the other one is ``NetworkLink/lower`` if it is in this namespace.
        case veth
        /// Joins its ports: a bridge, a bond or a team.
        case bridge
        /// Wraps packets and sends them on, by ``NetworkLink/lower`` or to ``NetworkLink/endpoints``.
        case tunnel
        /// Holds addresses and sends nothing.
        case dummy
    }

    package var index: UInt32
    package var kind: Kind
    /// The device below in the same namespace.
    package var lower: UInt32?
    /// The bridge that it is a port of.
    package var master: UInt32?
    package var addresses: [IPAddress]
    /// Both ends of a tunnel, where they are fixed.
    package var endpoints: [IPAddress]
    /// What the kernel calls it.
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
    /// It came with an address and goes with it.
    package var isAutomatic: Bool

    package init(destination: IPPrefix, hops: [Hop], isAutomatic: Bool = false) {
        self.destination = destination
        self.hops = hops
        self.isAutomatic = isAutomatic
    }
}

/// Where packets go that leave by a device.
package enum LinkRole: Hashable, Sendable {
    /// To other machines.
    case uplink
    /// To containers and virtual machines of this one, if anywhere.
    case local
    /// Into the mesh: the device is ours or lies on ours.
    case overlay
}

/// Tells the devices by which members may be reached from those that the mesh itself carries, such
/// as the pod network of a cluster on it. A path over one of the latter would lead into itself.
package struct LinkTopology: Sendable {
    let links: [UInt32: NetworkLink]
    private let ports: [UInt32: [UInt32]]
    private let gateways: [UInt32: [IPAddress]]
    private let interfaces: [IPAddress: UInt32]
    private let own: UInt32?
    package private(set) var roles: [UInt32: LinkRole] = [:]

    /// - Parameters:
    ///   - own: the mesh's device; `nil` without one, and then nothing lies on it.
    ///   - egress: the device by which the kernel sends to an address.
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

    /// What nobody knows is an uplink.
    package func role(of index: UInt32) -> LinkRole { roles[index] ?? .uplink }

    /// The devices whose addresses other machines may know this one by. A bridge to which only
    /// containers are plugged counts where there is nothing else: a machine that is a container
    /// itself may have its uplink in one.
    package var announced: Set<UInt32> {
        let addressed = links.values.filter { $0.addresses.contains { !$0.isLinkLocal } }
        let uplinks = addressed.filter { role(of: $0.index) == .uplink }
        let chosen = uplinks.isEmpty ? addressed.filter { role(of: $0.index) == .local } : uplinks
        return Set(chosen.map(\.index))
    }

    /// The bridges that pods are attached to, and their ports. No peer can be discovered there, and
    /// workloads have no business receiving the node's announcements.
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

    /// - Parameter above: the devices above it, which lead here; a loop of them leads nowhere.
    private func role(
        of index: UInt32, above: Set<UInt32>, _ egress: (IPAddress) -> UInt32?
    ) -> LinkRole {
        if index == own { return .overlay }
        if let known = roles[index] { return known }
        guard let link = links[index] else { return .uplink }
        guard !above.contains(index), above.count < Self.depth else { return .local }
        let here = above.union([index])
        // Packets that only another program moves on go wherever it likes.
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
                // The other end of a veth pair in a bridge is a container, that of a tap a machine.
                [.veth, .tun].contains(links[port]?.kind)
                    ? .local : role(of: port, above: here, egress)
            }
            if portRoles.contains(.uplink) { return .uplink }
            if portRoles.contains(.overlay) { return .overlay }
            return gateways[index] == nil ? .local : .uplink
        case .tunnel:
            if let lower = link.lower { return role(of: lower, above: here, egress) }
            // Some have one end only and send to the gateway of each route.
            let ends = link.endpoints + (gateways[index] ?? [])
            let carriers = ends.compactMap { interfaces[$0] ?? egress($0) }.filter { $0 != index }
            if carriers.isEmpty { return unknown }
            return carriers.contains { role(of: $0, above: here, egress) == .overlay }
                ? .overlay : .uplink
        }
    }

    /// More devices than anybody stacks.
    private static let depth = 16

    /// The devices that the kernel would remove with the mesh's.
    package var dependentLinks: [UInt32] {
        own == nil ? [] : links.values.filter { $0.lower == own }.map(\.index).sorted()
    }

    /// The routes of others that would be lost with the mesh's device.
    package func dependentRoutes(among routes: [NetworkRoute]) -> [IPPrefix] {
        routes.filter { route in
            !route.isAutomatic && route.hops.contains { $0.interface == own }
        }.map(\.destination)
    }
}
