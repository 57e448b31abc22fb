import NetAddress
import Testing

private func ip(_ text: String) throws -> IPAddress { try #require(IPAddress(text)) }

@Suite("The underlay")
struct UnderlayTests {
    /// The examples of RFC 6052 section 2.4, which embed 192.0.2.33, and the same prefixes with the
    /// discovery address 192.0.0.170.
    @Test(
        "A NAT64 prefix of every length is discovered and applied",
        arguments: [
            ("2001:db8:c000:aa::", "2001:db8:c000:221::"),
            ("2001:db8:1c0:0:aa::", "2001:db8:1c0:2:21::"),
            ("2001:db8:122:c000:0:aa00::", "2001:db8:122:c000:2:2100::"),
            ("2001:db8:122:3c0:0:aa::", "2001:db8:122:3c0:0:221::"),
            ("2001:db8:122:344:c0:0:aa00:0", "2001:db8:122:344:c0:2:2100:0"),
            ("2001:db8:122:344::c000:aa", "2001:db8:122:344::c000:221"),
        ])
    func nat64(discovered: String, embedded: String) throws {
        let prefix = try #require(
            NAT64Prefix(discoveredIn: [try ip("192.0.0.170"), try ip(discovered)]))
        #expect(try prefix.embed(ip("192.0.2.33")) == ip(embedded))
        #expect(try prefix.extract(ip(embedded)) == ip("192.0.2.33"))
        #expect(try prefix.extract(ip("2001:db9::c000:221")) == nil)
    }

    @Test(
        "Other responses reveal no NAT64 prefix",
        arguments: ["192.0.0.170", "::ffff:192.0.0.170", "2001:db8::1"])
    func noPrefix(address: String) throws {
        #expect(NAT64Prefix(discoveredIn: [try ip(address)]) == nil)
    }

    @Test("Only a public IPv4 address without a route goes through NAT64")
    func translation() throws {
        let underlay = Underlay(nat64: .wellKnown)
        let own = try ip("2001:db8::2")
        let hub = SocketAddress(ip: try ip("45.18.1.2"), port: 7)
        let translated = SocketAddress(ip: try ip("64:ff9b::2d12:102"), port: 7)
        let ipv6Only: Underlay.RouteLookup = { $0.ip.isIPv4 ? nil : own }
        #expect(underlay.destination(of: hub, source: ipv6Only) == translated)
        #expect(underlay.path(from: translated, to: LocalEnd(ip: own), source: ipv6Only) == hub)

        let lan = SocketAddress(ip: try ip("192.168.1.2"), port: 7)
        #expect(underlay.destination(of: lan, source: ipv6Only) == lan)
        #expect(underlay.destination(of: hub) { _ in own } == hub)
        #expect(underlay.path(from: translated, to: nil) { _ in own } == translated)
    }

    @Test("A path has a local end only where the route would select another")
    func localEnds() throws {
        let main = LocalEnd(ip: try ip("45.18.1.2"), interface: 2)
        let floating = LocalEnd(ip: try ip("45.18.1.50"), interface: 2)
        let standby = LocalEnd(ip: try ip("46.18.1.2"), interface: 3)
        let peer = SocketAddress(ip: try ip("45.18.2.2"), port: 7)
        let ends = [main, floating, standby].map { arrival in
            Underlay(standbyUplinks: [standby]).path(from: peer, to: arrival) { _ in main.ip }.local
        }
        #expect(ends == [nil, LocalEnd(ip: floating.ip), standby])
    }
}
