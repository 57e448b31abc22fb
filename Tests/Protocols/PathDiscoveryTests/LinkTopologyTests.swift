import NetAddress
import PathDiscovery
import Testing

// Interface indexes: the uplink, the mesh interface, and those on top of them.
private let eth0: UInt32 = 2
private let mesh: UInt32 = 9
private let other: UInt32 = 20
private let more: UInt32 = 21

private func ip(_ text: String) -> IPAddress { IPAddress(text) ?? .v4(0) }
private func block(_ text: String) -> IPPrefix { IPPrefix(text) ?? IPPrefix(host: .v4(0)) }

private func route(_ text: String, _ interface: UInt32, via gateway: String? = nil) -> NetworkRoute
{
    NetworkRoute(
        destination: block(text), hops: [.init(interface: interface, gateway: gateway.map(ip))])
}

/// The base setup of every case: a LAN with a gateway, and the mesh.
private let links = [
    NetworkLink(index: eth0, addresses: [ip("192.168.0.2")]),
    NetworkLink(index: mesh, kind: .tun, addresses: [ip("10.1.0.5"), ip("fd00:1::5")]),
]
private let routes = [
    route("0.0.0.0/0", eth0, via: "192.168.0.1"), route("192.168.0.0/24", eth0),
    route("10.1.0.0/16", mesh), route("fd00:1::/48", mesh), route("fe80::/64", eth0),
    route("fe80::/64", mesh),
]

/// Longest-prefix match, as in a kernel without policy rules.
private func egress(_ routes: [NetworkRoute]) -> (IPAddress) -> UInt32? {
    { address in
        routes.filter { $0.destination.contains(address) }
            .max { $0.destination.length < $1.destination.length }?.hops.first?.interface
    }
}

private struct Case: CustomTestStringConvertible {
    var testDescription: String
    var links: [NetworkLink]
    var routes: [NetworkRoute] = []
    /// The expected role of the interface ``other``.
    var role: LinkRole
    /// Addresses that are routed through the mesh.
    var inside: [String] = []
    /// Addresses that are not routed through the mesh.
    var outside: [String] = []
}

private let cases = [
    Case(
        testDescription: "flannel: VXLAN on the mesh's device, and the bridge of the pods",
        links: [
            NetworkLink(
                index: other, kind: .tunnel, lower: mesh, addresses: [ip("10.42.1.0")],
                endpoints: [ip("10.1.0.5")]),
            NetworkLink(index: more, kind: .bridge, addresses: [ip("10.42.1.1")]),
            NetworkLink(index: 30, kind: .veth, master: more),
        ],
        routes: [
            route("10.42.1.0/24", more), route("10.42.0.0/24", other, via: "10.42.0.0"),
            route("10.42.2.0/24", other, via: "10.42.2.0"),
        ],
        role: .overlay, inside: ["10.42.0.0", "10.42.2.0", "10.42.2.77", "10.1.0.9"],
        outside: ["10.42.1.7", "10.42.3.1", "192.168.0.3", "8.8.8.8"]),
    Case(
        testDescription: "flannel's WireGuard: peers at mesh addresses, one route for all pods",
        links: [
            NetworkLink(
                index: other, kind: .tunnel, addresses: [ip("10.42.1.0")],
                endpoints: [ip("10.1.0.7")])
        ],
        routes: [route("10.42.0.0/16", other)], role: .overlay, inside: ["10.42.2.0"]),
    Case(
        testDescription: "Calico: IPIP without ends of its own sends to each route's gateway",
        links: [NetworkLink(index: other, kind: .tunnel, addresses: [ip("10.42.9.64")])],
        routes: [route("10.42.2.0/26", other, via: "10.1.0.7")], role: .overlay,
        inside: ["10.42.2.1"]),
    Case(
        testDescription: "Cilium: a cable with both ends here, behind which a program decides",
        links: [
            NetworkLink(index: other, kind: .veth, lower: more, addresses: [ip("10.0.1.9")]),
            NetworkLink(index: more, kind: .veth, lower: other),
        ],
        routes: [route("10.0.2.0/24", other, via: "10.0.1.9")], role: .overlay,
        inside: ["10.0.2.4"]),
    Case(
        testDescription: "routes of pods that lead to the mesh's device itself",
        links: [], routes: [route("10.42.2.0/24", mesh, via: "10.1.0.7")], role: .uplink,
        inside: ["10.42.2.4"], outside: ["10.42.3.4"]),
    Case(
        testDescription: "a VPN through the mesh that takes everything but the LAN",
        links: [NetworkLink(index: other, kind: .tunnel, endpoints: [ip("10.1.0.7")])],
        routes: [route("0.0.0.0/1", other), route("128.0.0.0/1", other)], role: .overlay,
        inside: ["8.8.8.8", "203.0.113.4"], outside: ["192.168.0.3"]),
    Case(
        testDescription: "a VLAN on a tunnel on the mesh",
        links: [
            NetworkLink(index: other, lower: more),
            NetworkLink(index: more, kind: .tunnel, lower: mesh),
        ],
        routes: [route("172.16.0.0/24", other)], role: .overlay, inside: ["172.16.0.1"]),
    Case(
        testDescription: "a bridge with the machine's cable in it",
        links: [
            NetworkLink(index: other, kind: .bridge, addresses: [ip("10.9.0.2")]),
            NetworkLink(index: more, master: other),
            NetworkLink(index: 30, kind: .veth, master: other),
        ],
        routes: [route("10.9.0.0/24", other)], role: .uplink, outside: ["10.9.0.3"]),
    Case(
        testDescription: "a LAN behind another VPN, whose server is on the Internet",
        links: [
            NetworkLink(
                index: other, kind: .tunnel, addresses: [ip("10.8.0.2")],
                endpoints: [ip("203.0.113.4")])
        ],
        routes: [route("10.8.0.0/24", other), route("192.168.7.0/24", other)], role: .uplink,
        outside: ["10.8.0.1", "192.168.7.3"]),
    Case(
        testDescription: "a LAN behind a VPN that a program carries",
        links: [NetworkLink(index: other, kind: .tun, addresses: [ip("10.8.0.2")])],
        routes: [route("192.168.7.0/24", other)], role: .uplink, outside: ["192.168.7.3"]),
    Case(
        testDescription: "Docker's bridge, with containers only",
        links: [
            NetworkLink(index: other, kind: .bridge, addresses: [ip("172.17.0.1")]),
            NetworkLink(index: more, kind: .veth, master: other),
        ],
        routes: [route("172.17.0.0/16", other)], role: .local, outside: ["172.17.0.2"]),
    Case(
        testDescription: "a container's own end of its cable",
        links: [NetworkLink(index: other, kind: .veth, addresses: [ip("172.17.0.2")])],
        routes: [route("172.17.0.0/16", other)], role: .uplink, outside: ["172.17.0.1"]),
    Case(
        testDescription: "devices that rest on each other lead nowhere",
        links: [NetworkLink(index: other, lower: more), NetworkLink(index: more, lower: other)],
        role: .local),
]

@Test("An interface's role follows from where its packets go", arguments: cases)
private func roles(_ example: Case) {
    let routes = routes + example.routes
    let topology = LinkTopology(
        links: links + example.links, routes: routes, own: mesh, egress: egress(routes))
    #expect(topology.role(of: other) == example.role)
    #expect(topology.role(of: mesh) == .overlay)
    #expect(topology.role(of: eth0) == .uplink)
    #expect(
        topology.announced.contains(other)
            == (example.role == .uplink && !example.links.isEmpty
                && example.links[0].addresses != []))
    let overlay = OverlayDestinations(
        routes: routes, topology: topology, egress: egress(routes))
    for text in example.inside {
        #expect(overlay.contains(SocketAddress(ip: ip(text), port: 1)), "\(text)")
    }
    for text in example.outside {
        #expect(!overlay.contains(SocketAddress(ip: ip(text), port: 1)), "\(text)")
    }
}

@Test(
    "A pod bridge and its ports are pod links, and another bridge is not",
    arguments: [
        ("cni0", "10.9.0.1", true), ("kube-bridge", "10.42.1.1", true),
        ("virbr0", "192.168.122.1", false),
    ])
func podBridges(_ name: String, _ address: String, _ isPodLink: Bool) {
    let bridge = NetworkLink(index: other, kind: .bridge, addresses: [ip(address)], name: name)
    let topology = LinkTopology(
        links: links + [bridge, NetworkLink(index: more, kind: .veth, master: other)],
        routes: routes, own: mesh, egress: egress(routes))
    #expect(topology.podLinks([block("10.42.1.0/24")]) == (isPodLink ? [other, more] : []))
}

@Test("Without a mesh interface, no interface counts as an overlay")
func noMeshDevice() {
    let cable = NetworkLink(index: other, kind: .veth, lower: more, addresses: [ip("10.0.1.9")])
    let routes = [route("10.0.2.0/24", other)]
    let topology = LinkTopology(
        links: [cable, NetworkLink(index: more, kind: .veth, lower: other)], routes: routes,
        own: nil, egress: egress(routes))
    #expect(topology.role(of: other) == .local)
    #expect(
        OverlayDestinations(routes: routes, topology: topology, egress: egress(routes))
            == OverlayDestinations())
}

/// A policy rule may override the route that the tables show.
@Test("The kernel's route lookup takes precedence over the routing tables")
func policyRouting() {
    let topology = LinkTopology(links: links, routes: routes, own: mesh, egress: egress(routes))
    let overlay = OverlayDestinations(routes: routes, topology: topology) { _ in eth0 }
    #expect(!overlay.contains(SocketAddress(ip: ip("10.1.0.9"), port: 1)))
}

@Test("A link-local address is routed through the mesh if its interface is")
func linkLocal() {
    let topology = LinkTopology(links: links, routes: routes, own: mesh, egress: egress(routes))
    let overlay = OverlayDestinations(
        routes: routes, topology: topology, egress: egress(routes))
    #expect(overlay.contains(SocketAddress(ip: ip("fe80::7"), port: 1, scope: mesh)))
    #expect(!overlay.contains(SocketAddress(ip: ip("fe80::7"), port: 1, scope: eth0)))
}

@Test("A container bridge's addresses are advertised if there are no others")
func onlyBridge() {
    let bridge = NetworkLink(index: other, kind: .bridge, addresses: [ip("10.9.0.2")])
    let port = NetworkLink(index: eth0, kind: .veth, master: other)
    let routes = [route("10.9.0.0/24", other)]
    let topology = LinkTopology(
        links: [bridge, port], routes: routes, own: nil, egress: egress(routes))
    #expect(topology.announced == [other])
}

@Test("Interfaces and routes that depend on the mesh interface are listed")
func dependents() {
    var automatic = route("10.1.0.0/16", mesh)
    automatic.isAutomatic = true
    let own = LinkTopology(links: links, routes: [automatic], own: mesh, egress: { _ in nil })
    #expect(own.dependentLinks.isEmpty)
    #expect(own.dependentRoutes(among: [automatic]).isEmpty)
    let flannel = NetworkLink(index: other, kind: .tunnel, lower: mesh)
    let foreign = route("10.42.2.0/24", mesh, via: "10.1.0.7")
    let needed = LinkTopology(
        links: links + [flannel], routes: [automatic, foreign], own: mesh, egress: { _ in nil })
    #expect(needed.dependentLinks == [other])
    #expect(needed.dependentRoutes(among: [automatic, foreign]) == [foreign.destination])
}

@Test("Another VPN's networks are detours, but its default route is not")
func otherTunnels() {
    let all = routes + [route("100.64.0.0/10", other), route("0.0.0.0/1", other)]
    let vpn = NetworkLink(index: other, kind: .tun, addresses: [ip("100.90.0.2")])
    let topology = LinkTopology(links: links + [vpn], routes: all, own: mesh, egress: egress(all))
    let tunnels = OverlayDestinations(
        otherTunnels: topology.otherTunnels(except: [eth0]), routes: all, egress: egress(all))
    let addresses = ["100.90.0.3", "45.18.1.2", "192.168.0.3", "10.1.0.6"]
    #expect(
        addresses.filter { tunnels.contains(SocketAddress(ip: ip($0), port: 7)) } == ["100.90.0.3"])
}

@Test("A second default route is a standby uplink, unless it or the preferred one is a tunnel")
func standbyUplinks() {
    let all = routes + [route("0.0.0.0/0", other), route("0.0.0.0/0", more)]
    let modem = NetworkLink(index: other, addresses: [ip("fe80::1"), ip("10.200.0.2")])
    let vpn = NetworkLink(index: more, kind: .tun, addresses: [ip("10.8.0.2")])
    let topology = LinkTopology(
        links: links + [modem, vpn], routes: all, own: mesh, egress: egress(all))
    #expect(
        topology.standbyUplinks(of: .ipv4, besides: eth0, routes: all) == [
            LocalEnd(ip: ip("10.200.0.2"), interface: other)
        ])
    #expect(topology.standbyUplinks(of: .ipv4, besides: more, routes: all) == [])
    #expect(topology.standbyUplinks(of: .ipv6, besides: eth0, routes: all) == [])

    var multipath = route("0.0.0.0/0", eth0)
    multipath.hops.append(NetworkRoute.Hop(interface: other))
    let hops = topology.standbyUplinks(of: .ipv4, besides: eth0, routes: [multipath])
    #expect(Set(hops.map(\.interface)) == [eth0, other])
}
