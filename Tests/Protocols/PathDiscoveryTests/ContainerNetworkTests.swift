import NetAddress
import PathDiscovery
import Testing

// Interface indexes: the LAN uplink, the mesh interface, a bridge, and one more.
private let eth0: UInt32 = 2
private let mesh: UInt32 = 9
private let bridge: UInt32 = 20
private let other: UInt32 = 21

private func route(_ text: String, _ interface: UInt32, via gateway: String? = nil) -> NetworkRoute
{
    NetworkRoute(
        destination: IPPrefix(text) ?? IPPrefix(host: .v4(0)),
        hops: [.init(interface: interface, gateway: gateway.flatMap { IPAddress($0) })])
}

private struct Case: CustomTestStringConvertible {
    var testDescription: String
    var links: [NetworkLink]
    var routes: [NetworkRoute]
    var inside: [String] = []
    var outside: [String] = []
}

private func docker(_ ports: NetworkLink...) -> [NetworkLink] {
    [NetworkLink(index: bridge, kind: .bridge, addresses: [.v4(0xAC11_0001)], name: "br0")] + ports
}

private let cases: [Case] = [
    Case(
        testDescription: "Docker's bridge",
        links: docker(
            NetworkLink(index: 30, kind: .veth, master: bridge, name: "veth1a2b3c4")),
        routes: [route("172.17.0.0/16", bridge), route("fd00:17::/64", bridge)],
        inside: ["172.17.0.2", "fd00:17::2"], outside: ["172.18.0.2"]),
    Case(
        testDescription: "a bridge of virtual machines without any",
        links: docker(), routes: [route("172.17.0.0/16", bridge)], inside: ["172.17.0.2"]),
    Case(
        testDescription: "a part of the bridge's network that lies behind the LAN's gateway",
        links: docker(),
        routes: [
            route("172.17.0.0/16", bridge), route("172.17.9.0/24", eth0, via: "192.168.0.1"),
        ], inside: ["172.17.0.2"], outside: ["172.17.9.2"]),
    Case(
        testDescription: "a bridge with the machine's cable in it",
        links: docker(
            NetworkLink(index: 30, kind: .veth, master: bridge, name: "veth1a2b3c4"),
            NetworkLink(index: 31, master: bridge, name: "enp3s0")),
        routes: [route("172.17.0.0/16", bridge)], outside: ["172.17.0.2"]),
    Case(
        testDescription: "a container whose own cable is in a bridge",
        links: docker(NetworkLink(index: 31, kind: .veth, master: bridge, name: "eth1")),
        routes: [route("172.17.0.0/16", bridge)], outside: ["172.17.0.2"]),
    Case(
        testDescription: "a bridge by which the machine reaches the Internet",
        links: docker(NetworkLink(index: 31, kind: .veth, master: bridge, name: "uplink")),
        routes: [
            route("172.17.0.0/16", bridge), route("0.0.0.0/0", bridge, via: "172.17.0.254"),
        ], outside: ["172.17.0.2", "8.8.8.8"]),
    Case(
        testDescription: "a bridge that a tunnel joins with another machine's",
        links: docker(
            NetworkLink(
                index: 31, kind: .tunnel, master: bridge, endpoints: [.v4(0xC000_0207)],
                name: "vxlan0")), routes: [route("172.17.0.0/16", bridge)],
        outside: ["172.17.0.2"]),
    Case(
        testDescription: "flannel: the machine's own pods, and those of others",
        links: docker(
            NetworkLink(index: 30, kind: .veth, master: bridge, name: "veth1a2b3c4"),
            NetworkLink(index: other, kind: .tunnel, lower: mesh, name: "flannel.1")),
        routes: [
            route("10.42.1.0/24", bridge), route("10.42.2.0/24", other, via: "10.42.2.0"),
        ], inside: ["10.42.1.7"], outside: ["10.42.2.7"]),
    Case(
        testDescription: "Calico: a cable for every pod",
        links: [NetworkLink(index: other, kind: .veth, name: "cali12345678901")],
        routes: [route("10.42.9.65/32", other)], inside: ["10.42.9.65"], outside: ["10.42.9.66"]),
    Case(
        testDescription: "CNI's ptp",
        links: [NetworkLink(index: other, kind: .veth, name: "veth0a1b2c3d")],
        routes: [route("10.42.9.65/32", other)], inside: ["10.42.9.65"]),
    Case(
        testDescription: "Cilium: pods behind an address of the machine, and those of others, too",
        links: [
            NetworkLink(
                index: other, kind: .veth, lower: 22, addresses: [.v4(0x0A00_0109)],
                name: "cilium_host"),
            NetworkLink(index: 22, kind: .veth, lower: other, name: "cilium_net"),
        ],
        routes: [
            route("10.0.1.0/24", other, via: "10.0.1.9"),
            route("10.0.2.0/24", other, via: "10.0.1.9"),
        ], inside: ["10.0.1.4"], outside: ["10.0.2.4"]),
    Case(
        testDescription: "a machine that is a container, on its own cable",
        links: [NetworkLink(index: other, kind: .veth, name: "veth0")],
        routes: [route("172.17.0.0/16", other)], outside: ["172.17.0.2"]),
    Case(
        testDescription: "other VPNs and their networks",
        links: [
            NetworkLink(index: other, kind: .tun, name: "tun0"),
            NetworkLink(index: 22, kind: .tunnel, name: "wg0"),
        ], routes: [route("10.8.0.0/24", other), route("10.9.0.0/24", 22)],
        outside: ["10.8.0.2", "10.9.0.2"]),
]

@Test("Local container networks are distinguished from remote networks", arguments: cases)
private func containers(_ example: Case) throws {
    var links = example.links
    links.append(NetworkLink(index: eth0, addresses: [.v4(0xC0A8_0002)], name: "eth0"))
    links.append(
        NetworkLink(index: mesh, kind: .tun, addresses: [.v4(0x0A01_0005)], name: "edgevpn0"))
    var routes = example.routes
    routes.append(route("192.168.0.0/24", eth0))
    routes.append(route("10.1.0.0/16", mesh))
    for device in [eth0, bridge] { routes.append(route("fe80::/64", device)) }
    let topology = LinkTopology(links: links, routes: routes, own: mesh) { _ in eth0 }
    let containers = topology.containerNetworks(among: routes)
    for text in example.inside {
        #expect(containers.allows(try #require(IPAddress(text))), "\(text)")
    }
    for text in example.outside + ["192.168.0.3", "10.1.0.9", "8.8.8.8", "fe80::7"] {
        #expect(!containers.allows(try #require(IPAddress(text))), "\(text)")
    }
}
