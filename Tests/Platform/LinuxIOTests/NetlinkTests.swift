import Glibc
import LinuxIO
import NetAddress
import Prerequisites
import Testing

/// Runs `body` on a new thread in a temporary network namespace. Fails without root.
private func inNewNamespace(_ body: @escaping @Sendable () throws -> Void) throws {
    final class Job {
        let body: @Sendable () throws -> Void
        var failure: (any Error)?
        init(_ body: @escaping @Sendable () throws -> Void) { self.body = body }
    }
    let job = Job(body)
    var thread = pthread_t()
    let created = pthread_create(
        &thread, nil,
        { argument in
            guard let argument else { return nil }
            let job = Unmanaged<Job>.fromOpaque(argument).takeUnretainedValue()
            do {
                try NetworkNamespace.enterNew()
                try job.body()
            } catch {
                job.failure = error
            }
            return nil
        }, Unmanaged.passUnretained(job).toOpaque())
    try #require(created == 0)
    pthread_join(thread, nil)
    if let failure = job.failure { throw failure }
}

private func ip(_ arguments: String) throws {
    try #require(system("ip \(arguments)") == 0, "ip \(arguments)")
}

private func prefix(_ text: String) throws -> IPPrefix { try #require(IPPrefix(text)) }

private func address(_ text: String, _ length: Int) throws -> InterfaceAddress {
    let ip = try #require(IPAddress(text))
    return try #require(InterfaceAddress(ip, prefixLength: length))
}

@Suite("Netlink links, addresses and routes", .needsRoot, .needs("ip"))
struct NetlinkTests {
    @Test("An interface's MTU, addresses and state can be set and read back")
    func interfaceSettingsRoundTrip() throws {
        try inNewNamespace {
            try ip("link add left type veth peer name right")
            let netlink = try Netlink()
            let left = try #require(netlink.index(of: "left"))
            #expect(netlink.index(of: "nothing") == nil)

            try netlink.setMTU(1420, of: left)
            try netlink.bringUp(left)
            let inner = try address("10.1.0.7", 16)
            let wide = try address("fd00:1::7", 48)
            for _ in 0..<2 {
                try netlink.addAddress(inner, to: left)
                try netlink.addAddress(wide, to: left)
            }

            let link = try #require(try netlink.interfaces().first { $0.index == left })
            #expect(link.mtu == 1420)
            #expect(link.isUp)
            #expect(link.canMulticast)
            #expect(link.addresses.contains(inner))
            #expect(link.addresses.contains(wide))

            for _ in 0..<2 {
                try netlink.removeAddress(inner, from: left)
                try netlink.removeAddress(wide, from: left)
            }
            #expect(try netlink.addresses()[left]?.contains(inner) != true)
            #expect(try netlink.addresses()[left]?.contains(wide) != true)
        }
    }

    @Test("A new IPv6 address can be bound immediately")
    func ipv6AddressIsUsableAtOnce() throws {
        try inNewNamespace {
            try ip("link add left type veth peer name right")
            let netlink = try Netlink()
            let left = try #require(netlink.index(of: "left"))
            try netlink.bringUp(try #require(netlink.index(of: "right")))
            try netlink.bringUp(left)
            try netlink.addAddress(try address("fd00:1::7", 48), to: left)
            let socket = Glibc.socket(AF_INET6, Int32(SOCK_DGRAM.rawValue), 0)
            defer { close(socket) }
            var name = sockaddr_in6()
            name.sin6_family = sa_family_t(AF_INET6)
            inet_pton(AF_INET6, "fd00:1::7", &name.sin6_addr)
            let bound = withUnsafePointer(to: &name) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    bind(socket, $0, socklen_t(MemoryLayout<sockaddr_in6>.size))
                }
            }
            #expect(bound == 0, "a tentative address cannot be bound")
        }
    }

    @Test("Routes of every kind are read back as they were added, and can be removed twice")
    func routeRoundTrip() throws {
        try inNewNamespace {
            try ip("link add left type veth peer name right")
            let netlink = try Netlink()
            let left = try #require(netlink.index(of: "left"))
            for name in ["lo", "left", "right"] { try ip("link set \(name) up") }
            for text in ["10.9.0.0/16", "10.9.8.7/32", "fd00:9::/32", "0.0.0.0/0"] {
                for kind in [KernelRoute.Kind.unicast, .unreachable, .throw] {
                    let route = KernelRoute(
                        try prefix(text), hops: kind == .unicast ? [.init(interface: left)] : [],
                        kind: kind, table: 8_278, metric: 7)
                    try netlink.add(route)
                    #expect(try netlink.routes().filter { $0.table == 8_278 } == [route])
                    try netlink.remove(route)
                    try netlink.remove(route)
                }
            }
        }
    }

    @Test("A route in a table of ours does not capture the gateway of a route that the host adds")
    func gatewayStaysOnItsLink() throws {
        try inNewNamespace {
            try ip("link add lan type veth peer name tunnel")
            for name in ["lan", "tunnel"] { try ip("link set \(name) up") }
            try ip("addr add 10.1.0.2/24 dev lan")
            try ip("rule add priority 99 table 8278")
            let netlink = try Netlink()
            let tunnel = try #require(netlink.index(of: "tunnel"))
            try netlink.add(
                KernelRoute(try prefix("0.0.0.0/0"), hops: [.init(interface: tunnel)], table: 8_278)
            )
            try ip("route add default via 10.1.0.1")
            let added = try netlink.routes().flatMap(\.hops).filter { $0.gateway != nil }
            #expect(added.map(\.interface) == [netlink.index(of: "lan")])
        }
    }

    @Test("Routes that differ only in their interface are all listed, and so is each hop")
    func parallelRoutes() throws {
        try inNewNamespace {
            try ip("link add left type veth peer name right")
            for (name, last) in [("left", 2), ("right", 3)] {
                try ip("link set \(name) up")
                try ip("addr add 10.1.0.\(last)/24 dev \(name)")
            }
            try ip("route add default nexthop via 10.1.0.1 dev left nexthop via 10.1.0.9 dev right")
            let netlink = try Netlink()
            let both = try ["left", "right"].map { try #require(netlink.index(of: $0)) }
            func hops(to text: String) throws -> [KernelRoute.Hop] {
                try netlink.routes().filter { "\($0.destination)" == text }.flatMap(\.hops)
            }
            #expect(try hops(to: "10.1.0.0/24").map(\.interface) == both)
            #expect(try hops(to: "0.0.0.0/0").map(\.interface) == both)
            #expect(
                try hops(to: "0.0.0.0/0").map(\.gateway)
                    == ["10.1.0.1", "10.1.0.9"].map { IPAddress($0) })
        }
    }

    @Test("Policy rules are read back as they were added, and can be removed twice")
    func ruleRoundTrip() throws {
        try inNewNamespace {
            let netlink = try Netlink()
            let before = try netlink.rules()
            for isIPv4 in [true, false] {
                let rule = KernelRule(
                    isIPv4: isIPv4, priority: 99, table: 8_278, mark: 5, isInverted: true,
                    ignoresDefaultRoute: true)
                try netlink.add(rule)
                #expect(try netlink.rules().filter { !before.contains($0) } == [rule])
                try netlink.remove(rule)
                try netlink.remove(rule)
            }
            #expect(try netlink.rules() == before)
        }
    }

    /// The best route of each family is returned, with or without a gateway.
    @Test("The default route with the lowest metric is selected")
    func selectsLowestMetricDefaultRoute() throws {
        try inNewNamespace {
            for link in ["left", "right"] {
                try ip("link add \(link) type veth peer name \(link)-far")
                for end in [link, "\(link)-far"] { try ip("link set \(end) up") }
            }
            let netlink = try Netlink()
            let left = try #require(netlink.index(of: "left"))
            let right = try #require(netlink.index(of: "right"))
            #expect(try netlink.routes().defaultRoutes() == [])
            try ip("addr add 10.1.0.2/24 dev left")
            try ip("addr add 10.2.0.2/24 dev right")
            try ip("route add default via 10.1.0.1 metric 100")
            let first = DefaultRoute(isIPv4: true, gateway: IPAddress("10.1.0.1"), interface: left)
            #expect(try netlink.routes().defaultRoutes() == [first])
            // A higher metric is ignored, and a lower one wins.
            try ip("route add default via 10.2.0.1 metric 200")
            #expect(try netlink.routes().defaultRoutes() == [first])
            try ip("route add default via 10.2.0.1 metric 50")
            let better = DefaultRoute(
                isIPv4: true, gateway: IPAddress("10.2.0.1"), interface: right)
            #expect(try netlink.routes().defaultRoutes() == [better])
            #expect(try netlink.routes().defaultRoutes(except: [right]) == [first])
            try ip("-6 route add default dev left")
            let six = DefaultRoute(isIPv4: false, gateway: nil, interface: left)
            #expect(try netlink.routes().defaultRoutes() == [better, six])
        }
    }

    @Test("Adding a route fails instead of replacing an existing one")
    func addDoesNotReplaceRoute() throws {
        try inNewNamespace {
            try ip("link add left type veth peer name right")
            let netlink = try Netlink()
            let left = try #require(netlink.index(of: "left"))
            let right = try #require(netlink.index(of: "right"))
            for end in [left, right] { try netlink.bringUp(end) }
            for text in ["10.9.0.0/16", "0.0.0.0/0", "fd00:9::/32"] {
                let route = try prefix(text)
                try netlink.add(KernelRoute(route, hops: [.init(interface: left)]))
                #expect(throws: NetlinkError.self, "\(route)") {
                    try netlink.add(KernelRoute(route, hops: [.init(interface: right)]))
                }
                let owners = try netlink.routes().filter { $0.destination == route }
                #expect(owners.flatMap(\.hops).map(\.interface) == [left], "\(route)")
            }
        }
    }

    @Test("Multicast interfaces exclude loopback, tunnels and interfaces that are down")
    func selectsMulticastInterfaces() throws {
        try inNewNamespace {
            try ip("link add lan type veth peer name other")
            try ip("tuntap add dev tunnel mode tun")
            let netlink = try Netlink()
            for name in ["lo", "lan", "tunnel", "other"] {
                let index = try #require(netlink.index(of: name))
                if name != "other" { try netlink.bringUp(index) }
                if name != "other" {
                    let host = try #require(IPAddress("10.0.\(index).1"))
                    let entry = try #require(InterfaceAddress(host, prefixLength: 24))
                    try netlink.addAddress(entry, to: index)
                }
            }
            #expect(try netlink.multicastInterfaces().map(\.name) == ["lan"])
        }
    }

    @Test("Link, address and route changes are reported to a subscriber")
    func changesWakeTheSubscriber() throws {
        try inNewNamespace {
            let events = try NetlinkEvents()
            #expect(events.drain() == [])
            try ip("link add left type veth peer name right")
            #expect(events.drain().contains(.links))
            let netlink = try Netlink()
            let left = try #require(netlink.index(of: "left"))
            try netlink.bringUp(try #require(netlink.index(of: "right")))
            try netlink.bringUp(left)
            try netlink.addAddress(try address("10.0.0.1", 24), to: left)
            try netlink.add(KernelRoute(try prefix("10.9.0.0/16"), hops: [.init(interface: left)]))
            var seen: NetworkChanges = []
            while true {
                let more = events.drain()
                if more.isEmpty { break }
                seen.formUnion(more)
            }
            #expect(seen.isSuperset(of: [.links, .addresses, .routes]))
        }
    }

    @Test("A netlink error includes the operation and the reason")
    func netlinkErrorHasOperationAndReason() throws {
        try inNewNamespace {
            let netlink = try Netlink()
            let refusal = #expect(throws: NetlinkError.self) { try netlink.bringUp(4_000_000) }
            let text = try #require(refusal).description
            #expect(text.hasPrefix("cannot bring interface 4000000 up: "))
            #expect(text.count > 40)
            #expect(throws: NetlinkError.self) {
                try netlink.add(
                    KernelRoute(try prefix("10.9.0.0/16"), hops: [.init(interface: 4_000_000)]))
            }
            #expect(throws: NetlinkError.self) {
                try netlink.addAddress(try address("10.0.0.1", 24), to: 4_000_000)
            }
        }
    }
}
