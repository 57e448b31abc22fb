import MeshBase
import MeshNode
import NetAddress
import Testing

@Suite("Subnet routes")
struct RouteTests {
    private static let (anna, bert, rosa) = (node(1), node(2), node(3))

    private static func node(_ number: UInt64) -> NodeID {
        NodeID(Bytes32(word0: number, word1: 0, word2: 0, word3: 0))
    }

    @Test(
        "Routes that overlap local networks, the mesh or a peer's endpoint are rejected",
        arguments: [
            ("192.168.7.0/24", nil), ("172.16.0.0/12", nil), ("fd07::/64", nil),
            ("0.0.0.0/0", "default route"), ("::/0", "default route"),
            ("2000::/3", "default route"),
            ("0.0.0.0/1", "the local host"), ("128.0.0.0/1", "link-local"),
            ("127.0.0.1/32", "loopback"), ("::1/128", "loopback"),
            ("169.254.169.254/32", "link-local"), ("fe80::/64", "link-local"),
            ("239.1.2.0/24", "multicast"), ("ff02::/16", "multicast"),
            ("255.255.255.255/32", "reserved"),
            ("10.1.7.0/24", "the mesh's address range 10.1.0.0/16"),
            ("10.0.0.0/8", "the mesh's address range 10.1.0.0/16"),
            ("fd01:2:3:4::/64", "the mesh's address range fd01:2:3::/48"),
            ("192.168.1.0/24", "local route 192.168.1.0/24 on eth0"),
            ("192.168.0.0/16", "local route 192.168.1.0/24 on eth0"),
            ("192.168.1.128/25", "local route 192.168.1.0/24 on eth0"),
            ("2001:db8:1::/56", "local route 2001:db8:1:2::/64 on eth0"),
            ("203.0.113.0/24", "203.0.113.5, the endpoint of bert"),
            ("203.0.113.5/32", "would cause a routing loop"),
        ] as [(String, String?)])
    func rejectsOverlappingRoutes(network: String, reason: String?) throws {
        let rules = RouteRules(
            outside: ["192.168.1.0/24", "2001:db8:1:2::/64"].compactMap { IPPrefix($0) }
                .map { OutsideNetwork($0, interface: "eth0") },
            mesh: ["10.1.0.0/16", "fd01:2:3::/48"].compactMap { IPPrefix($0) },
            endpoints: [(try #require(IPAddress("203.0.113.5")), Self.bert)])
        let refusal = rules.refusal(of: try #require(IPPrefix(network)))
        let text = refusal?.text { $0 == Self.bert ? "bert" : "?" }
        if let reason {
            #expect(text?.contains(reason) == true, "\(text ?? "taken")")
        } else {
            #expect(text == nil)
        }
    }

    /// Bert is the current next hop in every row.
    @Test(
        "The best responsive router is selected, and the current one wins ties",
        arguments: [
            ("nobody is there", [], nil, nil),
            ("bert in doubt, nobody else", [.init(bert, isResponsive: false)], bert, bert),
            (
                "both may be cut off", [heard(anna, at: 99), .init(bert, isResponsive: false)],
                bert, bert
            ),
            (
                "bert in doubt", [heard(anna, at: 100), .init(bert, isResponsive: false)], anna,
                anna
            ),
            (
                "only rosa has responded",
                [heard(anna, at: 99), heard(rosa, at: 100), .init(bert, isResponsive: false)], rosa,
                rosa
            ),
            ("bert is gone", [.init(rosa), .init(anna)], anna, anna),
            ("alike", [.init(anna, roundTrip: .milliseconds(20)), reached(bert, 25)], bert, bert),
            ("a little slower", [reached(anna, 100), reached(bert, 120)], bert, bert),
            ("much slower", [reached(anna, 10), reached(bert, 60)], bert, anna),
            ("by a relay", [reached(anna, 60), reached(bert, 10, isDirect: false)], bert, anna),
        ] as [(String, [RouteCandidate], NodeID?, NodeID?)])
    func selectsBestRouter(
        label: String, candidates: [RouteCandidate], now: NodeID?, later: NodeID?
    ) {
        let start = BootInstant.zero + .seconds(100)
        let bert = RouteNextHop.choose(among: [.init(Self.bert)], current: nil, at: start)
        var carrier = RouteNextHop.choose(among: candidates, current: bert, at: start)
        #expect(carrier?.machine == now, "\(label)")
        carrier = RouteNextHop.choose(
            among: candidates, current: carrier, at: start + RouteNextHop.holdDown)
        #expect(carrier?.machine == later, "\(label)")
    }

    private static func heard(_ machine: NodeID, at second: Int) -> RouteCandidate {
        RouteCandidate(machine, lastResponse: .zero + .seconds(second))
    }

    @Test("A silent next hop waits for another router's response, however late it is")
    func silence() {
        let (start, silent) = (
            BootInstant.zero + .seconds(100), RouteCandidate(Self.bert, isResponsive: false)
        )
        var hop = RouteNextHop.choose(among: [.init(Self.bert)], current: nil, at: start)
        hop = RouteNextHop.choose(
            among: [silent, Self.heard(Self.anna, at: 99)], current: hop, at: start)
        #expect(hop?.machine == Self.bert && hop?.awaited == [Self.anna])
        hop = RouteNextHop.choose(
            among: [silent, Self.heard(Self.anna, at: 103)], current: hop, at: start + .seconds(9))
        #expect(hop?.machine == Self.anna && hop?.awaited == [])
    }

    private static func reached(
        _ machine: NodeID, _ milliseconds: Int, isDirect: Bool = true
    ) -> RouteCandidate {
        RouteCandidate(machine, isDirect: isDirect, roundTrip: .milliseconds(milliseconds))
    }

    @Test("A router that is only occasionally slow keeps its subnets")
    func holdDown() {
        let candidates = { [Self.reached(Self.anna, 10), Self.reached(Self.bert, $0)] }
        var now = BootInstant.zero + .seconds(100)
        var carrier = RouteNextHop.choose(among: [.init(Self.bert)], current: nil, at: now)
        for milliseconds in [90, 90, 12, 90, 90] {
            carrier = RouteNextHop.choose(
                among: candidates(milliseconds), current: carrier, at: now)
            #expect(carrier?.machine == Self.bert)
            now = now + .seconds(14)
        }
    }

    @Test("Advertised subnets round-trip, and unknown fields are skipped")
    func facts() {
        var facts = MachineFacts()
        #expect(facts.offeredNetworks == [])
        let networks = ["192.168.7.0/24", "fd07::/64"].compactMap { IPPrefix($0) }
        facts.offeredNetworks = networks
        #expect(MachineFacts(decoding: facts.encoded).offeredNetworks == networks)
        let later: [UInt8] =
            [3, 9, 1, 1] + [8, 4, 16, 172, 20, 0, 0, 7, 7] + [6, 4, 33, 1, 2, 3, 4]
        facts[.offeredNetworks] = later + (facts[.offeredNetworks] ?? []) + [18, 6, 64, 1]
        #expect(
            facts.offeredNetworks == [IPPrefix("172.20.0.0/16")].compactMap { $0 } + networks)
    }

    @Test("The largest possible machine facts fit in one ledger entry")
    func largestFacts() {
        let networks = (1...99).compactMap { IPPrefix("fd07:\($0)::/64") }
        var facts = MachineFacts()
        facts.release = .current
        facts[.unusablePlans] = [0xFF]
        facts[.hostnameClaim] = [1, 0, 0, 0, 1]
        facts.lacksIPv6 = true
        facts[.addressPlan] = [0, 0, 0, 1, 7]
        facts.offeredNetworks = networks
        facts.acceptedNetworks = networks
        facts.podNetworks = networks
        facts.offeredExit = [.ipv4, .ipv6]
        facts[.adminLog] = [UInt8](repeating: 0xFF, count: 64)
        facts[.discoveryRole] = [0xFF]
        facts[.meetingRequest] = [UInt8](repeating: 0xFF, count: 176)
        facts[.unreachedMachines] = [UInt8](repeating: 0xFF, count: 159)
        facts[.unmeteredHomeRelay] = [UInt8](repeating: 0xFF, count: 32)
        facts[.soughtMembers] = [UInt8](repeating: 0xFF, count: 64)
        facts.networkResolvers = networks.compactMap {
            NetworkResolver(suffix: "lan", server: SocketAddress(ip: $0.address, port: 53))
        }
        #expect(
            MachineFacts.Tag.allCases.filter { facts[$0] == nil } == [
                .ephemeral, .homeRelay, .voterCandidate, .routesWithoutNAT, .relayLimitReached,
                .visitor, .failingNetworks,
            ])
        #expect(facts.encoded.count <= MachineFacts.encodedLimit)
        // A node with these facts is not in a cluster, so it has no pods.
        facts.podNetworks = []
        facts.isEphemeral = true
        facts.isVisitor = true
        facts[.voterCandidate] = []
        facts.homeRelay = NodeID(.zero)
        #expect(facts.encoded.count <= MachineFacts.encodedLimit)
    }

    @Test("A subnet's DNS servers round-trip, and unknown fields are skipped")
    func resolvers() throws {
        let known = [
            try Self.resolver("home.lan", "192.168.7.1:53"),
            try Self.resolver("corp.example", "[fd07::1]:5300"),
        ]
        var facts = MachineFacts()
        #expect(facts.networkResolvers == [])
        facts.networkResolvers = known
        #expect(MachineFacts(decoding: facts.encoded).networkResolvers == known)
        let encoded = facts[.networkResolvers] ?? []
        let later: [UInt8] = [3, 9, 1, 1] + [10, 4, 10, 9, 8, 7, 0, 53, 1, 97, 77]
        facts[.networkResolvers] = later + encoded + [18, 6, 64, 1]
        let added = try Self.resolver("a", "10.9.8.7:53")
        #expect(facts.networkResolvers == [added] + known)
        facts.networkResolvers = (0..<99).compactMap {
            NetworkResolver(suffix: "site\($0).example", server: known[0].server)
        }
        #expect(facts.networkResolvers.count > 7)
        #expect(facts[.networkResolvers].map { $0.count <= MachineFacts.resolverBytes } == true)
    }

    private static func resolver(_ suffix: String, _ server: String) throws -> NetworkResolver {
        let address = try #require(SocketAddress(server))
        return try #require(NetworkResolver(suffix: suffix, server: address))
    }

    @Test("A subnet's DNS servers also serve its reverse zones")
    func reverseNames() throws {
        let resolvers = [
            try Self.resolver("home.lan", "192.168.6.1:53"),
            try Self.resolver("home.lan", "192.168.7.1:53"),
        ]
        let network = try #require(IPPrefix("192.168.6.0/23"))
        let known = NetworkResolver.bySuffix(resolvers, on: network)
        #expect(
            known.keys.map(\.description).sorted() == [
                "6.168.192.in-addr.arpa", "7.168.192.in-addr.arpa", "home.lan",
            ])
        #expect(known.values.allSatisfy { $0 == resolvers.map(\.server) })
    }
}
