// Homes behind routers that share only a token, and a DHT of libtorrent nodes with their default
// limits. No member has a public address, and no peer is configured.

import Testing

extension MeshTests {
    @Suite("Homes without a hub")
    struct HomesWithoutHubTests {
        @Test("A machine behind a router with random ports reaches both machines of a home")
        func hotspotReachesHome() async throws {
            try await Homes.run { homes in
                let (anna, arne) = try await homes.startPair(behind: .portRestricted)
                let bert = try await homes.add("bert", behind: .symmetricRandom).machine
                try await homes.start(bert)
                for machine in [anna, arne] { try await bert.reaches(machine, within: Homes.limit) }
            }
        }

        @Test("Two homes meet again after one gets a new public address")
        func homesMeetAfterNewAddress() async throws {
            try await Homes.run { homes in
                let (anna, arne) = try await homes.startPair(behind: .portRestricted)
                let site = try await homes.add("bert", behind: .doubleNAT)
                try await homes.start(site.machine)
                try await site.machine.reaches(anna, within: Homes.limit)
                try await site.renumber(last: 9)
                for machine in [anna, arne] {
                    try await site.machine.reaches(machine, within: Homes.limit)
                }
            }
        }

        @Test("Machines meet although their routers only masquerade")
        func plainMasquerade() async throws {
            try await Homes.run { homes in
                let anna = try await homes.add("anna", behind: .portRestricted, dropsInbound: false)
                let bert = try await homes.add("bert", behind: .portRestricted, dropsInbound: false)
                for site in [anna, bert] { try await homes.start(site.machine) }
                try await anna.machine.reaches(bert.machine, within: Homes.limit)
            }
        }

        @Test("A machine finds the DHT after a captive portal has resolved its names")
        func captivePortalResolvesBootstrapNodes() async throws {
            try await Homes.run { homes in
                let anna = try await homes.add("anna", behind: .portRestricted).machine
                let bert = try await homes.add("bert", behind: .portRestricted).machine
                try await homes.start(anna)
                try await homes.net.start(
                    bert, ["--dht", "public", "--dht-bootstrap", "dht.example.org:6881"], peer: nil,
                    hosts: try homes.net.hosts("192.168.99.1 dht.example.org\n"))
                try await eventually("doctor reports the DHT", within: Homes.limit) {
                    try await bert.ask(["doctor"]).output.contains("no DHT node responds")
                }
                _ = try homes.net.hosts("45.19.1.2 dht.example.org\n")
                try await bert.reaches(anna, within: Homes.limit)
            }
        }

        @Test("Between two routers with random ports, the port forward that doctor advises works")
        func portForwardIsAdvised() async throws {
            try await Homes.run { homes in
                let anna = try await homes.add("anna", behind: .symmetricRandom)
                let bert = try await homes.add("bert", behind: .symmetricRandom).machine
                try await homes.start(anna.machine, ["--listen", "7777"])
                try await homes.start(bert)
                try await eventually("doctor reports it", within: Homes.limit) {
                    let report = try await anna.machine.ask(["doctor"])
                    return report.status != 0
                        && ["45.18.3.2", "both routers", "forward UDP port 7777"].allSatisfy(
                            report.output.contains)
                }
                try await homes.net.forward(7_777, at: anna)
                try await anna.machine.reaches(bert, within: Homes.limit)
            }
        }

        @Test("Machines with temporary IPv6 addresses meet through their firewalls")
        func temporaryAddresses() async throws {
            try await Homes.run { homes in
                var machines: [MeshMachine] = []
                for name in ["anna", "bert"] {
                    // These NATs leave no IPv4 path, and the DHT has no IPv6.
                    let site = try await homes.add(name, behind: .symmetricRandom)
                    let (router, index) = (try #require(site.router), site.index)
                    let lan = "2001:db8:\(index)"
                    try await homes.net.addIPv6(
                        "2001:db8:f\(index)", on: "wan\(index)", homes.net.core, router)
                    try await homes.net.addIPv6(lan, on: "lan\(index)", router, site.machine.host)
                    try await homes.net.core.ip("route add \(lan)::/64 via 2001:db8:f\(index)::2")
                    try await site.machine.host.shell(
                        """
                        sysctl -w net.ipv6.conf.lan\(index).use_tempaddr=2 net.ipv6.conf.lan\(index).accept_dad=0
                        ip addr add \(lan)::50/64 dev lan\(index) nodad mngtmpaddr
                        """)
                    try await homes.net.filter(router, "iifname wan\(index) ct state new drop")
                    try await homes.start(site.machine)
                    machines.append(site.machine)
                }
                try await machines[0].reaches(machines[1], within: Homes.limit)
            }
        }
    }
}

/// The homes of one test. They have the site numbers from 2.
private final class Homes {
    let net: NetworkCase
    private var lastSite: Int = 1

    /// Twice the promised time, because other labs share the machine.
    static let limit: Duration = .seconds(120)

    private init(_ net: NetworkCase) {
        self.net = net
    }

    static func run(_ body: (Homes) async throws -> Void) async throws {
        try await NetworkCase.run { net in
            let crowd = try await LibtorrentSwarm(net.nat, count: 10)
            let nodes = try crowd.start(1...10, isStrict: true, ["size=6", "hold"])
            try await nodes.waitForOutput("holding", within: .seconds(60))
            try await body(Homes(net))
        }
    }

    func add(_ name: String, behind kind: SiteKind, dropsInbound: Bool = true) async throws
        -> NATSite
    {
        lastSite += 1
        return try await net.nat.site(lastSite, kind, name: name, dropsInbound: dropsInbound)
    }

    func start(_ machine: MeshMachine, _ options: [String] = []) async throws {
        _ = try await machine.up(
            ["--dht", "public", "--dht-bootstrap", LibtorrentSwarm.address(1)] + options)
    }

    /// Starts a home of two machines. Once they are connected, they stop searching as isolated nodes.
    func startPair(behind kind: SiteKind) async throws -> (MeshMachine, MeshMachine) {
        let site = try await add("anna", behind: kind)
        let arne = try #require(try await net.nat.addMachines(["arne"], to: site).first)
        try await start(site.machine)
        // In a DHT this small, every lookup reaches every node. Two starts behind one address
        // within the 10 s over which libtorrent counts queries would get that address banned.
        try await Task.sleep(for: .seconds(10))
        try await start(arne)
        try await site.machine.reaches(arne)
        return (site.machine, arne)
    }
}
