// A small Internet: a core router, and sites behind routers of every kind. Site number N:
//
//     public        core 45.18.N.1 --- 45.18.N.2 host
//     firewall      core 45.18.N.1 --- 45.18.N.2 router 45.18.N.129 --- 45.18.N.130 host
//     NATs          core 45.18.N.1 --- 45.18.N.2 router 192.168.N.1 --- 192.168.N.2 host
//     double NAT    core 45.18.N.1 --- 45.18.N.2 carrier 100.64.N.1
//                                      --- 100.64.N.2 router 192.168.N.1 --- 192.168.N.2 host
//
// The addresses look real on purpose (gateways and programs treat reserved blocks specially);
// nothing can leave the namespaces. What each kind does, in the terms of RFC 4787:
//
//     kind                  mapping                       filtering
//     fullCone              endpoint-independent          endpoint-independent
//     addressRestricted     endpoint-independent          address-dependent
//     portRestricted        endpoint-independent          address- and port-dependent
//     symmetricRandom       address- and port-dependent   address- and port-dependent
//     symmetricSequential   the same, ports counted up    address- and port-dependent

import Testing

enum SiteKind: String, CaseIterable, Sendable {
    case open = "public"
    case firewall
    case fullCone = "full-cone"
    case addressRestricted = "address-restricted"
    case portRestricted = "port-restricted"
    case symmetricRandom = "symmetric-random"
    case symmetricSequential = "symmetric-sequential"
    case doubleNAT = "double-nat"
    case noUDP = "no-udp"
    case noNetwork = "no-network"
}

/// One site of a ``NATLab``: a machine and the routers between it and the Internet.
struct NATSite: Sendable {
    let index: Int
    let kind: SiteKind
    let machine: MeshMachine
    /// The router next to the machine; `nil` for a public site.
    let router: LabHost?
    /// The carrier's router, in a double NAT.
    let carrier: LabHost?

    /// The machine's external address.
    var publicAddress: String {
        switch kind {
        case .open: "45.18.\(index).2"
        case .firewall: "45.18.\(index).130"
        default: "45.18.\(index).2"
        }
    }

    var gateways: [LabHost] {
        [router, carrier].compactMap { $0 }
    }

    /// Flushes every router's connection tracking, as a reboot would.
    func reboot() async throws {
        for gateway in gateways { try await gateway.run(["conntrack", "-F"]) }
    }

    /// Changes the outermost router's address to 45.18.N.`last`.
    func renumber(last: Int) async throws {
        guard let outermost = carrier ?? router else {
            throw LabFailure("a public site has no router")
        }
        try await outermost.run([
            "sh", "-ec",
            """
            ip addr flush dev wan\(index)
            ip addr add 45.18.\(index).\(last)/24 dev wan\(index)
            ip route replace default via 45.18.\(index).1
            conntrack -F
            """,
        ])
    }
}

/// The core router and its sites. They are removed with their ``Lab``.
final class NATLab: Sendable {
    let mesh: MeshLab
    let core: LabHost

    init(_ mesh: MeshLab) async throws {
        for (tool, package) in [("nft", "nftables"), ("conntrack", "conntrack")] {
            try Lab.requireTool(tool, package: package)
        }
        self.mesh = mesh
        core = try await mesh.lab.host("core")
        try await core.run(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
        // Emulate the many hops of a real core: packets with a low TTL never cross it.
        let depth = try mesh.lab.file(
            "nft-core",
            """
            table ip depth { chain in {
                type filter hook prerouting priority -300
                ip ttl <= 3 drop
            }
            }
            """)
        try await core.run(["nft", "-f", depth])
    }

    /// Creates site number `index` (1...200) with a machine called `name`.
    ///
    /// - Parameter dropsInbound: whether the router drops inbound packets addressed to itself. If
    ///   it accepts them, an early punch leaves an entry that breaks the reply's mapping (the
    ///   conntrack race).
    func site(
        _ index: Int, _ kind: SiteKind, name: String, dropsInbound: Bool = false,
        line: SiteUplink = SiteUplink()
    ) async throws -> NATSite {
        let machine = try await mesh.machine(name)
        let lab = mesh.lab
        let wan = "wan\(index)"
        guard kind != .open else {
            try await draw(line, wan, machine.host)
            try await attach(core, wan, "45.18.\(index).1/24")
            try await attach(machine.host, wan, "45.18.\(index).2/24", via: "45.18.\(index).1")
            return NATSite(index: index, kind: kind, machine: machine, router: nil, carrier: nil)
        }
        let router = try await lab.host("router\(index)")
        let lan = "lan\(index)"
        try await lab.cable(lan, router, machine.host)
        var outermost = router
        var carrier: LabHost?
        if kind == .doubleNAT {
            let middle = try await lab.host("carrier\(index)")
            try await lab.cable("isp\(index)", middle, router)
            try await attach(middle, "isp\(index)", "100.64.\(index).1/24")
            try await attach(
                router, "isp\(index)", "100.64.\(index).2/24", via: "100.64.\(index).1")
            outermost = middle
            carrier = middle
        }
        try await draw(line, wan, outermost)
        try await attach(core, wan, "45.18.\(index).1/24")
        let site = NATSite(
            index: index, kind: kind, machine: machine, router: router, carrier: carrier)
        if kind == .firewall {
            try await core.ip("addr flush dev \(wan)")
            try await attach(core, wan, "45.18.\(index).1/25")
            try await attach(outermost, wan, "45.18.\(index).2/25", via: "45.18.\(index).1")
            try await attach(router, lan, "45.18.\(index).129/25")
            try await attach(
                machine.host, lan, "45.18.\(index).130/25", via: "45.18.\(index).129")
            try await core.ip("route add 45.18.\(index).128/25 via 45.18.\(index).2")
        } else {
            try await attach(outermost, wan, "45.18.\(index).2/24", via: "45.18.\(index).1")
            try await attach(router, lan, "192.168.\(index).1/24")
            try await attach(
                machine.host, lan, "192.168.\(index).2/24", via: "192.168.\(index).1")
        }
        for gateway in site.gateways {
            try await gateway.run(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
            let outside = gateway.name == router.name && carrier != nil ? "isp\(index)" : wan
            let rules = NATRules(kind: kind, outside: outside, inside: lan, index: index)
            let path = try lab.file("nft-\(gateway.name)", rules.text(dropsInbound: dropsInbound))
            try await gateway.run(["nft", "-f", path])
        }
        return site
    }

    /// Adds machines to the LAN of a site with a port-restricted or symmetric NAT. Call it once.
    func addMachines(_ names: some Sequence<String>, to site: NATSite) async throws -> [MeshMachine]
    {
        guard let router = site.router else { return [] }
        let subnet = "192.168.\(site.index)"
        try await router.shell(
            """
            ip link add switch up type bridge
            ip addr flush dev lan\(site.index)
            ip link set lan\(site.index) master switch
            ip addr add \(subnet).1/24 dev switch
            """)
        var machines: [MeshMachine] = []
        for (number, name) in zip(3..., names) {
            let machine = try await mesh.machine(name)
            try await mesh.lab.cable("port\(number)", router, machine.host)
            try await router.ip("link set port\(number) master switch")
            try await attach(
                machine.host, "port\(number)", "\(subnet).\(number)/24", via: "\(subnet).1")
            machines.append(machine)
        }
        return machines
    }

    /// Blocks all traffic between a site and the others.
    func isolate(_ site: NATSite) async throws {
        try await impairCore("iifname wan\(site.index) drop\noifname wan\(site.index) drop")
    }

    /// Blocks one direction between two sites.
    func cut(from source: NATSite, to target: NATSite) async throws {
        try await impairCore("iifname wan\(source.index) oifname wan\(target.index) drop")
    }

    /// Makes the core randomly drop `permille` of every 1,000 packets.
    func lose(permille: Int) async throws {
        try await impairCore("numgen random mod 1000 < \(permille) drop")
    }

    /// Blocks traffic between two sites. Both still reach all others.
    func separate(_ first: NATSite, _ second: NATSite) async throws {
        let (one, other) = ("45.18.\(first.index).0/24", "45.18.\(second.index).0/24")
        try await impairCore(
            "ip saddr \(one) ip daddr \(other) drop\nip saddr \(other) ip daddr \(one) drop")
    }

    /// Removes the core's packet loss and partitions.
    func clearImpairments() async throws {
        try await impairCore("")
    }

    private func impairCore(_ verdict: String) async throws {
        let rules = try mesh.lab.file(
            "nft-weather",
            """
            table ip weather
            delete table ip weather
            table ip weather { chain forward {
                type filter hook forward priority 0
                \(verdict)
            }
            }
            """)
        try await core.run(["nft", "-f", rules])
    }

    /// Creates several sites concurrently.
    func sites(_ kinds: [SiteKind], names: [String]) async throws -> [NATSite] {
        try await withThrowingTaskGroup(of: NATSite.self) { group in
            for (offset, kind) in kinds.enumerated() {
                group.addTask {
                    try await self.site(offset + 1, kind, name: names[offset])
                }
            }
            var made: [NATSite] = []
            for try await site in group { made.append(site) }
            return made.sorted { $0.index < $1.index }
        }
    }

    private func attach(
        _ host: LabHost, _ device: String, _ address: String, via gateway: String? = nil
    ) async throws {
        var script = "ip addr add \(address) dev \(device)"
        if let gateway { script += "\nip route add default via \(gateway)" }
        try await host.run(["sh", "-ec", script])
    }
}

/// The nftables rules of one router.
private struct NATRules {
    let kind: SiteKind
    let outside: String
    let inside: String
    let index: Int

    func text(dropsInbound: Bool) -> String {
        let input =
            dropsInbound
            ? """
            table ip own { chain input {
                type filter hook input priority 0
                iifname "\(outside)" ct state new drop
            }
            }

            """ : ""
        return input + body
    }

    private var body: String {
        switch kind {
        case .open: ""
        case .firewall:
            """
            table ip site { chain forward {
                type filter hook forward priority 0
                iifname "\(outside)" ct state new drop
            }
            }
            """
        case .fullCone: cone(condition: "")
        case .addressRestricted: cone(condition: "ip saddr . udp dport @spoken")
        case .portRestricted, .doubleNAT: translation("masquerade")
        case .symmetricRandom: translation("masquerade random,fully-random")
        case .symmetricSequential: translation("meta l4proto udp snat to \(counted)")
        case .noUDP: translation("masquerade") + "\n" + blocked("udp dport != 53 drop")
        case .noNetwork: translation("masquerade") + "\n" + blocked("drop")
        }
    }

    private func translation(_ verdict: String) -> String {
        """
        table ip site { chain out {
            type nat hook postrouting priority 100
            oifname "\(outside)" \(verdict)
        }
        }
        """
    }

    private func blocked(_ verdict: String) -> String {
        """
        table ip block { chain forward {
            type filter hook forward priority 0
            \(verdict)
        }
        }
        """
    }

    /// Sequential ports, listed explicitly because nft generates numbers in the wrong byte order.
    private var counted: String {
        let ports = (0..<256).map { "\($0) : \(40_000 + $0)" }.joined(separator: ", ")
        return "45.18.\(index).2 : numgen inc mod 256 map { \(ports) }"
    }

    /// A cone NAT: preserves the source port and forwards inbound packets that match `condition`.
    private func cone(condition: String) -> String {
        """
        table ip site {
            map owners { type inet_service : ipv4_addr; flags dynamic,timeout; timeout 5m; }
            set spoken {
                type ipv4_addr . inet_service; flags dynamic,timeout; timeout 5m;
            }
            chain learn {
                type filter hook forward priority 0
                iifname "\(inside)" meta l4proto udp update @owners { udp sport : ip saddr }
                iifname "\(inside)" meta l4proto udp update @spoken { ip daddr . udp sport }
            }
            chain in {
                type nat hook prerouting priority -100
                iifname "\(outside)" meta l4proto udp \(condition) dnat to udp dport map @owners
            }
            chain out {
                type nat hook postrouting priority 100
                oifname "\(outside)" masquerade
            }
        }
        """
    }
}
