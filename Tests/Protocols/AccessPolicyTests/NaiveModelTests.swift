import AccessFixtures
import AccessPolicy
import MeshBase
import NetAddress
import Prerequisites
import Testing

/// Decides by reading the policy and the directory from top to bottom.
private struct NaiveModel {
    enum Party {
        case machine(AccessDirectory.Machine, isMeshAddress: Bool)
        case guest(AccessDirectory.Guest)
        case host(IPAddress, isInternet: Bool)
    }

    let policy: ResolvedPolicy
    let directory: AccessDirectory

    func party(at address: IPAddress, isLocal: Bool) -> Party? {
        let machines = isLocal ? [directory.local] : directory.peers
        for machine in machines {
            if machine.addresses.contains(address) { return .machine(machine, isMeshAddress: true) }
            if machine.workloads.contains(where: { $0.contains(address) }) {
                return .machine(machine, isMeshAddress: false)
            }
        }
        if !isLocal, let guest = directory.guests.first(where: { $0.addresses.contains(address) }) {
            return .guest(guest)
        }
        let routes = machines.flatMap { machine in machine.subnets.map { (machine, $0) } }
            .filter { $0.1.contains(address) }
        if let (router, subnet) = routes.max(by: { $0.1.length < $1.1.length }) {
            let isListed = policy.networks.values.contains {
                $0.ranges.contains { $0.covers(subnet) } && matches(router, $0.via)
            }
            return isListed ? .host(address, isInternet: false) : nil
        }
        let isRouted = policy.networks.values.contains {
            !$0.via.isEmpty && $0.ranges.contains { $0.contains(address) }
        }
        let isPublic = ["198.", "2001:"].contains(where: address.description.hasPrefix)
        let hasExit = machines.contains { !$0.exitPrefixes.isEmpty && matches($0, policy.exits) }
        return isPublic && hasExit && !isRouted ? .host(address, isInternet: true) : nil
    }

    func matches(_ machine: AccessDirectory.Machine, _ selectors: [AccessSelector]) -> Bool {
        matches(.machine(machine, isMeshAddress: true), selectors)
    }

    func matches(_ party: Party, _ selectors: [AccessSelector]) -> Bool {
        selectors.contains { selector in
            switch (party, selector) {
            case (.machine, .everyone), (.guest, .everyone): return true
            case (.machine(let machine, _), .machine(let id)): return machine.id == id
            case (.machine(let machine, _), .group(let name)):
                let listed = policy.groups.filter { $0.value.contains(machine.id) }
                if !listed.isEmpty { return listed[name] != nil }
                if machine.invitedGroups.isEmpty { return name == "by-token" }
                return machine.invitedGroups.contains(name)
            case (.guest(let guest), .guest(let key)):
                return guest.key == key && entry(guest) != nil
            case (.guest(let guest), .group(let name)):
                return entry(guest)?.groups.contains(name) == true
            case (.host(let address, _), .network(let name)):
                return policy.networks[name]?.ranges.contains { $0.contains(address) } == true
            case (.host(_, let isInternet), .internet): return isInternet
            default: return false
            }
        }
    }

    private func entry(_ guest: AccessDirectory.Guest) -> PolicyGuest? {
        guard let entry = policy.guests[guest.key] else { return nil }
        let machines = directory.peers + [directory.local]
        return machines.contains { $0.id == guest.server && matches($0, entry.via) } ? entry : nil
    }

    /// - Parameter request: A service with one port, or `nil` for any service but mesh DNS.
    func decide(_ from: Party?, _ to: Party?, _ request: AccessService?) -> AccessDecision? {
        guard let from, let to else { return nil }
        let position = policy.rules.firstIndex { rule in
            rule.allow.contains { service in request.map { covers(service, $0) } ?? true }
                && matches(from, rule.from) && matches(to, rule.to)
        }
        if let position { return .rule(position) }
        let roles = policy.servers + policy.agents
        if case (.machine, .machine) = (from, to), matches(from, roles), matches(to, roles) {
            return .cluster
        }
        guard case .machine(_, true) = to, matches(from, [.everyone]) else { return nil }
        return request == .tcp(53...53) || request == .udp(53...53) ? .meshDNS : nil
    }

    private func covers(_ service: AccessService, _ request: AccessService) -> Bool {
        switch (service, request) {
        case (.tcp(let ports), .tcp(let port)), (.udp(let ports), .udp(let port)):
            ports.contains(port.lowerBound)
        case (.all, _), (.ipProtocol(6), .tcp), (.ipProtocol(17), .udp), (.ipProtocol(1), .ping),
            (.ipProtocol(58), .ping):
            true
        default: service == request
        }
    }
}

private struct RandomSite {
    var random: SeededGenerator

    static let ports: [UInt16] = [0, 1, 21, 22, 23, 52, 53, 54, 443, 40_000, 65_534, 65_535]
    static let groups = ["a", "b", "c", "d", "by-token"]
    static let ranges = ExampleSite.prefixes(
        "192.168.0.0/16", "192.168.7.0/24", "192.168.7.4/30", "198.51.100.0/24", "fd77::/48",
        "fd77::/64", "fd77::4/127", "2001:db8:7::/48")
    /// The first and last addresses of the ranges, and their neighbors.
    static let outside = ExampleSite.addresses(
        "192.168.0.0", "192.168.7.3", "192.168.7.4", "192.168.7.7",
        "192.168.7.8", "192.168.7.255", "192.168.8.0", "198.51.100.0", "198.51.101.0", "10.1.0.99",
        "fd77::3", "fd77::4", "fd77::5", "fd77::6", "fd77::ffff:ffff:ffff:ffff", "fd77:0:0:1::",
        "fd77:0:1::", "2001:db8:7::", "2001:db8:8::", "fd00::99"
    )

    mutating func pick<Item>(_ items: [Item]) -> Item {
        items[Int.random(in: items.indices, using: &random)]
    }

    mutating func some<Item>(_ items: [Item], atMost limit: Int) -> [Item] {
        Array(items.shuffled(using: &random).prefix(Int.random(in: 0...limit, using: &random)))
    }

    mutating func service() -> AccessService {
        let ends = [pick(Self.ports), pick(Self.ports)].sorted()
        let one = ends[0]...ends[0]
        let numbered = AccessService.ipProtocol(pick([1, 6, 17, 47, 58, 255]))
        let range = ends[0]...ends[1]
        return pick([
            .tcp(one), .udp(one), .tcp(range), .udp(range), .ping, pick([numbered, .all]),
        ])
    }

    mutating func policy() -> ResolvedPolicy {
        let machines: [AccessSelector] =
            Self.groups.map { .group($0) } + Host.machines.map { .machine($0.id) } + [.everyone]
        let selectors: [AccessSelector] =
            machines + [.network("x"), .network("y"), .internet, .guest(Host.phone.id.bytes)]
        var policy = ResolvedPolicy(
            servers: some(machines, atMost: 1), agents: some(machines, atMost: 1),
            exits: some(machines, atMost: 5))
        for name in some(Self.groups, atMost: 4) {
            policy.groups[name] = Set(some(Host.machines.map(\.id), atMost: 2))
        }
        for name in ["x", "y"] {
            policy.networks[name] = PolicyNetwork(
                ranges: some(Self.ranges, atMost: 4), via: some(machines, atMost: 5))
        }
        policy.guests[Host.phone.id.bytes] = PolicyGuest(
            groups: Set(some(Self.groups, atMost: 2)), via: some(machines, atMost: 4))
        for _ in 0..<pick([0, 8, 20, 40]) {
            let allow = (0..<pick([0, 1, 2, 3])).map { _ in service() }
            policy.rules.append(
                AccessRule(
                    from: some(selectors, atMost: 3), to: some(selectors, atMost: 3), allow: allow))
            // Rules that match no flow spread the others over several words.
            let filler = AccessRule(from: [.everyone], to: [.group("nobody")], allow: [.all])
            policy.rules += Array(repeating: filler, count: pick([0, 0, 1, 9]))
        }
        return policy
    }

    mutating func directory() -> AccessDirectory {
        var machines = Host.machines.enumerated().map { number, host in
            AccessDirectory.Machine(
                id: host.id, invitedGroups: Set(some(Self.groups, atMost: 1)),
                addresses: host.addresses,
                workloads: ExampleSite.prefixes("10.42.\(number).0/24", "fd42:\(number)::/64"))
        }
        for subnet in some(Self.ranges, atMost: 6) {
            machines[pick([0, 0, 1, 2])].subnets.append(subnet)
        }
        machines[pick([0, 1])].exitPrefixes = ExampleSite.prefixes("0.0.0.0/0", "::/0")
        let guest = AccessDirectory.Guest(
            key: Host.phone.id.bytes, addresses: Host.phone.addresses, server: pick(machines).id)
        return AccessDirectory(local: machines[0], peers: Array(machines[1...]), guests: [guest])
    }

    mutating func address(of machines: [AccessDirectory.Machine], isIPv4: Bool) -> IPAddress {
        let machine = pick(machines)
        let candidates = pick([
            machine.addresses, machine.addresses, machine.workloads.map(\.address),
            Host.phone.addresses, Self.outside, Self.outside,
        ])
        return pick(candidates.filter { $0.isIPv4 == isIPv4 })
    }
}

@Suite("Random policies and packets", .needsReleaseBuild)
struct NaiveModelTests {
    @Test("The filter and `explain` agree with a naive model", arguments: 0..<4 as Range<UInt64>)
    func agreement(seed: UInt64) throws {
        var site = RandomSite(
            random: SeededGenerator(seed: Bytes32(word0: seed, word1: 1, word2: 2, word3: 3)))
        var seen: [PacketVerdict: Int] = [:]
        for _ in 0..<40 {
            let model = NaiveModel(policy: site.policy(), directory: site.directory())
            let evaluator = AccessEvaluator(content: try model.policy.encoded())
            try #require(evaluator.policy == model.policy)
            let filter = PacketFilter(evaluator, directory: model.directory)
            for _ in 0..<150 { seen[try check(&site, model, filter), default: 0] += 1 }
        }
        for verdict: PacketVerdict in [.allow, .udpRequest, .udpResponse, .deny, .unknownAddress] {
            #expect(seen[verdict, default: 0] > 20, "\(seen)")
        }
    }

    private func check(
        _ site: inout RandomSite, _ model: NaiveModel, _ filter: PacketFilter
    ) throws -> PacketVerdict {
        let direction = site.pick([PacketDirection.inbound, .outbound, .forwarded])
        let isIPv4 = site.pick([true, false])
        let (local, peers) = ([model.directory.local], model.directory.peers)
        let source = site.address(of: direction == .outbound ? local : peers, isIPv4: isIPv4)
        let target = site.address(of: direction == .inbound ? local : peers, isIPv4: isIPv4)
        let from = model.party(at: source, isLocal: direction == .outbound)
        let to = model.party(at: target, isLocal: direction == .inbound)
        let (own, port) = (site.pick(RandomSite.ports), site.pick(RandomSite.ports))
        typealias Choice = (TestPacket.Content, request: AccessService, response: AccessService?)
        let (content, request, response): Choice = site.pick([
            (.tcp(own, port, flags: TestPacket.syn), .tcp(port...port), nil),
            (.tcp(own, port, flags: TestPacket.ack), .tcp(port...port), .tcp(own...own)),
            (.udp(own, port), .udp(port...port), .udp(own...own)),
            (.udp(own, port), .udp(port...port), .udp(own...own)),
            (.echo(isReply: false), .ping, nil), (.echo(isReply: true), .ping, .ping),
            (.raw(47, []), .ipProtocol(47), nil), (.raw(255, []), .ipProtocol(255), nil),
        ])
        let decision = model.decide(from, to, request)
        let isResponse = response.flatMap { model.decide(to, from, $0) } != nil
        let denial: PacketVerdict = from == nil || to == nil ? .unknownAddress : .deny
        var expected: PacketVerdict = decision != nil || isResponse ? .allow : denial
        if case .udp = content, (decision != nil) != isResponse {
            expected = isResponse ? .udpResponse : .udpRequest
        }
        let packet = TestPacket(source, target, content)
        try #require(filter.verdict(packet.bytes, direction) == expected, "\(packet) \(direction)")

        let isConnected = (model.decide(from, to, nil) ?? model.decide(to, from, nil)) != nil
        let fragment = packet.with { $0.fragment = (512, false) }
        try #require(filter.verdict(fragment.bytes, direction) == (isConnected ? .allow : denial))
        if case .udp = content {
            let back: PacketDirection =
                direction == .forwarded ? .forwarded : direction == .inbound ? .outbound : .inbound
            try #require(filter.verdict(packet.error().bytes, back).isDenied == expected.isDenied)
        }
        if from != nil, to != nil {
            let explained = filter.evaluator.explain(
                from: filter.endpoint(at: source), to: filter.endpoint(at: target), request)
            try #require((explained.isAllowed ? explained : nil) == decision, "\(packet)")
        }
        return expected
    }
}
