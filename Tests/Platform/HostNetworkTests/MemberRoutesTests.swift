import HostNetwork
import LinuxIO
import MeshBase
import NetAddress
import Testing

@Suite("The kernel's routes to members") struct MemberRoutesTests {
    private static let vpn: UInt32 = 3
    private static let mesh: UInt32 = 4

    private func host(mesh: String = "10.1.0.1/16 fd00::1/64", routes: String = "") throws
        -> HostState
    {
        var host = try HostState(
            links: "eth0 - 192.168.1.20/24\nvpn0 tun\nevpn tun \(mesh)", routes: routes)
        let other = KernelRoute.Origin(number: 0)
        for isIPv4 in [true, false] {
            host.rules += [
                KernelRule(isIPv4: isIPv4, priority: 0, table: 255, origin: .kernel),
                KernelRule(isIPv4: isIPv4, priority: 9, table: 2004, mark: 0x200, origin: other),
                KernelRule(isIPv4: isIPv4, priority: 5000, table: 0x2056_0001),
                KernelRule(isIPv4: isIPv4, priority: 5270, table: 52, origin: other),
                KernelRule(isIPv4: isIPv4, priority: 32766, table: 254, origin: .kernel),
            ]
        }
        return host
    }

    private func findings(_ members: String..., on host: HostState, output: UInt32?) throws
        -> [Diagnostic]
    {
        let addresses = try members.map { try prefix($0).address }
        return MemberRoutes.findings(for: addresses, interface: "evpn", on: host) { _ in output }
    }

    @Test(
        "A rule that diverts or drops packets gets a fix that precedes it, once for each range",
        arguments: [(UInt32?.some(vpn), "to vpn0 instead of evpn"), (nil, "drops packets")])
    func policyRule(output: UInt32?, cause: String) throws {
        let found = try findings(
            "10.1.0.2/32", "10.1.0.3/32", "fd00::2/128", on: try host(), output: output)
        #expect(found.allSatisfy { $0.level == .problem && $0.text.contains(cause) })
        let expected: Set<Remedy.Action?> = [
            .shell("ip rule add priority 5269 to 10.1.0.0/16 lookup main suppress_prefixlength 0"),
            .shell("ip -6 rule add priority 5269 to fd00::/64 lookup main suppress_prefixlength 0"),
        ]
        #expect(found.count == 2)
        #expect(Set(found.map { $0.remedy.steps.first?.action }) == expected)
    }

    @Test("A more specific route in the main table is reported without a rule for that table")
    func specificRoute() throws {
        let host = try host(routes: "10.1.0.0/24 dev vpn0")
        let found = try #require(try findings("10.1.0.2/32", on: host, output: Self.vpn).first)
        #expect(found.message.contains("remove the other route to 10.1.0.0/24"))
        #expect(!found.message.contains("rule add"))
    }

    @Test("A working route, an own address and an unconfigured interface are not reported")
    func noFalseAlarm() throws {
        #expect(try findings("10.1.0.2/32", on: try host(), output: Self.mesh).isEmpty)
        #expect(try findings("10.1.0.1/32", on: try host(), output: 1).isEmpty)
        #expect(try findings("10.1.0.2/32", on: try host(mesh: ""), output: nil).isEmpty)
        let withoutIPv6 = try host(mesh: "10.1.0.1/16")
        #expect(try findings("fd00::2/128", on: withoutIPv6, output: nil).isEmpty)
        var withoutRoutes = try host()
        withoutRoutes.routes = []
        #expect(try findings("10.1.0.2/32", on: withoutRoutes, output: nil).isEmpty)
    }
}
