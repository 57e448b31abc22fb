import MeshBase
import MeshNode
import NetAddress
import PathDiscovery

/// One of a machine's addresses, and the routers between it and the Internet.
struct SimulatedLink {
    var end: LocalEnd
    var gateway: SimulatedGateway

    var outerAddress: IPAddress { gateway.routers.last?.address ?? end.ip }
}

/// What a machine's router drops among the datagrams to and from other sites.
package struct RouterFilter: Hashable, Sendable {
    package enum Direction: Hashable, Sendable, CaseIterable {
        case outbound, inbound
    }

    /// The first bytes of the datagrams to drop.
    package var types: Set<UInt8>
    /// The largest UDP payload that passes.
    package var sizeLimit: Int
    package var directions: Set<Direction>

    /// The message types of standard WireGuard.
    package static let wireGuardTypes: Set<UInt8> = [1, 2, 3, 4]

    package init(
        types: Set<UInt8> = [], sizeLimit: Int = .max,
        directions: Set<Direction> = [.outbound, .inbound]
    ) {
        self.types = types
        self.sizeLimit = sizeLimit
        self.directions = directions
    }

    func drops(_ datagram: [UInt8], _ direction: Direction) -> Bool {
        directions.contains(direction)
            && (datagram.count > sizeLimit || datagram.first.map(types.contains) == true)
    }
}

extension SimulatedMachine {
    /// The index of the interface that has the preferred default route.
    static let mainInterface: UInt32 = 1

    var mainLink: SimulatedLink {
        SimulatedLink(
            end: LocalEnd(ip: address.ip, interface: Self.mainInterface), gateway: gateway)
    }

    var links: [SimulatedLink] { [mainLink] + extraLinks }

    var ipv6Link: SimulatedLink? { extraLinks.first { !$0.end.ip.isIPv4 } }

    private var ipv6Network: IPPrefix? { ipv6Link.flatMap { IPPrefix($0.end.ip, length: 64) } }

    /// Adds a public address behind a firewall.
    func addIPv6Address(_ ip: IPAddress) {
        extraLinks.append(
            SimulatedLink(
                end: LocalEnd(ip: ip, interface: Self.mainInterface),
                gateway: SimulatedGateway(.firewall, address: ip, acceptsInput: false)))
    }

    func isOnLink(_ ip: IPAddress) -> Bool {
        network.contains(ip) || ipv6Network?.contains(ip) == true
    }

    private var standbyUplinks: [LocalEnd] {
        extraLinks.map(\.end).filter { $0.interface != Self.mainInterface }
    }

    var networks: LocalNetworks {
        var networks: LocalNetworks = [interface]
        networks.standbyUplinks = standbyUplinks
        if let ipv6Network { networks.interfaces[0].prefixes.append(ipv6Network) }
        for end in extraLinks.map(\.end) {
            if end.interface == Self.mainInterface {
                networks.interfaces[0].addresses.append(end.ip)
            } else {
                networks.interfaces.append(
                    LocalInterface(
                        index: end.interface, name: "wwan0", addresses: [end.ip], prefixes: [],
                        isMulticast: false))
            }
        }
        return networks
    }

    /// Returns the link that the datagrams of a path leave through, or `nil` if they are dropped for
    /// a source address that does not belong to their interface.
    func link(for path: SocketAddress) -> SimulatedLink? {
        guard let local = path.local else { return path.ip.isIPv4 ? mainLink : ipv6Link }
        let end = LocalEnd(ip: local.ip, interface: max(local.interface, Self.mainInterface))
        return links.first { $0.end == end }
    }

    /// Returns the path of a datagram that has arrived on `link`, as the runtime would report it.
    func path(from source: SocketAddress, on link: SimulatedLink) -> SocketAddress {
        Underlay(standbyUplinks: standbyUplinks).path(from: source, to: link.end) {
            self.link(for: $0.routed)?.end.ip
        }
    }

    func carries(_ link: SimulatedLink) -> Bool {
        !isMainUplinkDown || link.end.interface != Self.mainInterface
    }
}

/// Machines with several addresses, and routers that filter.
extension SimulatedNetwork {
    /// Gives a public machine a second address on its interface, and returns its endpoint there.
    @discardableResult
    package func addFloatingAddress(to index: Int) -> SocketAddress {
        let ip = IPAddress.v4(0x2D12_0032 + UInt32(index + 1) << 8)
        let end = LocalEnd(ip: ip, interface: SimulatedMachine.mainInterface)
        return add(SimulatedLink(end: end, gateway: SimulatedGateway()), to: machines[index])
    }

    /// Gives a machine a second uplink with a less preferred default route, and returns its external
    /// endpoint there.
    @discardableResult
    package func addStandbyUplink(to index: Int, behind nat: SimulatedNAT?) -> SocketAddress {
        let block = UInt32(index + 1) << 8
        let outside = IPAddress.v4(0x2E12_0002 + block)
        let end = LocalEnd(ip: nat == nil ? outside : .v4(0x0AC8_0002 + block), interface: 2)
        let gateway = SimulatedGateway(nat, address: outside, acceptsInput: false)
        return add(SimulatedLink(end: end, gateway: gateway), to: machines[index])
    }

    private func add(_ link: SimulatedLink, to machine: SimulatedMachine) -> SocketAddress {
        machine.extraLinks.append(link)
        simulation.tell("\(machine.name) gets the address \(link.end.ip)")
        simulation.step(machine, .interfaces(machine.networks))
        return SocketAddress(ip: link.outerAddress, port: machine.address.port)
    }

    /// Makes a machine's main uplink drop everything while it keeps its default route, or repairs it.
    package func setMainUplink(of index: Int, isDown: Bool) {
        machines[index].isMainUplinkDown = isDown
        simulation.tell("the main uplink of \(machines[index].name) is \(isDown ? "down" : "up")")
    }

    /// Sets or removes the filter on a machine's router.
    package func setFilter(_ filter: RouterFilter?, of index: Int) {
        machines[index].routerFilter = filter
        simulation.tell(
            "the router of \(machines[index].name) \(filter == nil ? "stops" : "starts") filtering")
    }

    /// Sets a machine's configured peers.
    package func setPeers(_ peers: [SocketAddress], of index: Int) {
        machines[index].peers = peers
        simulation.step(machines[index], .candidates(peers))
    }

    /// The UDP payload bytes that a machine's standby uplinks have carried, in both directions.
    package func standbyBytes(of index: Int) -> Int { machines[index].standbyBytes }
}
