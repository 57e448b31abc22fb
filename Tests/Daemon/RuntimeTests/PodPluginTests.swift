import LinuxIO
import MeshNode
import NetAddress
import Runtime
import Testing

@Suite("Recognizing Calico and Cilium")
struct PodPluginTests {
    private static let (lan, mesh, device): (UInt32, UInt32, UInt32) = (2, 3, 4)

    private func observe(_ names: [String], lower: UInt32? = nil, _ routes: [KernelRoute] = [])
        throws -> PodPlugin?
    {
        let address = try #require(InterfaceAddress(.v4(0x0A01_0001), prefixLength: 16))
        var links = [NetworkInterface(index: Self.mesh, name: "edgevpn0", addresses: [address])]
        for (index, name) in zip(Self.device..., names) {
            var link = NetworkInterface(index: index, name: name)
            link.lower = lower
            links.append(link)
        }
        return PodPlugin.observe(links, routes, overlay: Self.mesh)
    }

    private func bird(_ network: String, via gateway: String = "10.1.0.2", on link: UInt32) throws
        -> [KernelRoute]
    {
        let hop = KernelRoute.Hop(interface: link, gateway: IPAddress(gateway))
        return [
            KernelRoute(try #require(IPPrefix(network)), hops: [hop], origin: .init(number: 12))
        ]
    }

    @Test("Calico's tunnel bypasses the mesh if its parent or its gateways are elsewhere")
    func calicoTunnels() throws {
        for (lower, bypasses) in [(Self.mesh, false), (nil, false), (Self.lan, true)] {
            let expected = PodPlugin(.calico, tunnel: "vxlan.calico", bypassesMesh: bypasses)
            #expect(try observe(["vxlan.calico"], lower: lower) == expected)
        }
        for (gateway, bypasses) in [("10.1.0.2", false), ("192.0.2.2", true)] {
            let routes = try bird("10.42.7.64/26", via: gateway, on: Self.device)
            let expected = PodPlugin(.calico, tunnel: "tunl0", bypassesMesh: bypasses)
            #expect(try observe(["tunl0"], routes) == expected)
        }
    }

    @Test("Calico without a tunnel is distinguished from Canal and from other uses of BIRD")
    func calicoRoutes() throws {
        let routing = PodPlugin(.calico, tunnel: nil)
        #expect(try observe([], bird("10.42.7.64/26", on: Self.mesh)) == routing)
        #expect(try observe(["cali12ab"], bird("10.42.7.0/24", on: Self.lan)) == routing)
        #expect(try observe(["cali12ab", "flannel.1", "tunl0"]) == nil)
        #expect(try observe(["tunl0"], bird("172.16.0.0/16", on: Self.mesh)) == nil)
    }

    @Test("Cilium has a tunnel only if its device exists")
    func cilium() throws {
        #expect(try observe(["cilium_host"]) == PodPlugin(.cilium, tunnel: nil))
        #expect(try observe(["cilium_host", "cilium_geneve"])?.tunnel == "cilium_geneve")
    }
}
