import AccessPolicy
import Bootstrap
import ClusterModel
import DNS
import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

@Suite("The access policy in a simulated mesh", .needsReleaseBuild) struct AccessSimulationTests {
    private func policy(port: UInt16) -> ResolvedPolicy {
        ResolvedPolicy(rules: [
            AccessRule(from: [.everyone], to: [.everyone], allow: [.tcp(port...port)])
        ])
    }

    @Test("A policy reaches 50 members within 5 s", .needsReleaseBuild)
    func policyReachesFiftyMembers() throws {
        let mesh = try AdministeredMesh(seed: 10, machines: 50) {
            $0.usesLocalDiscovery = false
            $0.faults.delay = .milliseconds(10)...(.milliseconds(40))
            $0.faults.loss = 0.02
        }
        let (policy, start) = (policy(port: 22), mesh.world.now)
        try mesh.apply(policy, on: 40)
        try mesh.expect(within: 5, "every member has the policy") {
            try (0..<50).allSatisfy { try mesh.node($0).accessEvaluator?.policy == policy }
        }
        print("measured: a policy reaches 50 members in \(mesh.world.now - start)")
    }

    @Test("Two partitions that each apply a policy agree on one after they heal")
    func partitions() throws {
        let mesh = try AdministeredMesh(seed: 2, machines: 4)
        func policies() throws -> [ResolvedPolicy?] {
            try (0..<4).map { try mesh.node($0).packetFilter()?.evaluator.policy }
        }
        let (left, right) = (policy(port: 1), policy(port: 2))
        mesh.world.split([0, 1])
        try mesh.apply(left, on: 0)
        try mesh.apply(right, on: 2)
        mesh.run(seconds: 30)
        #expect(try policies() == [left, left, right, right])
        mesh.world.rejoin()
        try mesh.expect(within: 120, "the policies agree") { Set(try policies()).count == 1 }
        #expect([left, right].contains(try policies()[0]))

        // A restarted node has the policy before it contacts any peer.
        let winner = try policies()[0]
        mesh.world.split([3])
        mesh.start(3)
        #expect(try policies()[3] == winner)
        mesh.world.rejoin()

        try mesh.submit(on: 0) { try $0.setPolicy([]) }
        try mesh.expect(within: 60, "the policy is removed") {
            try policies().allSatisfy { $0 == nil }
        }
    }

    @Test("A policy that a node cannot decode denies everything")
    func undecodablePolicyDeniesAll() throws {
        let mesh = try AdministeredMesh(seed: 2, machines: 2)
        try mesh.submit(on: 0) { try $0.setPolicy([255, 1, 2]) }
        #expect(try mesh.node(0).packetFilter()?.evaluator.policy == ResolvedPolicy())
        #expect(try mesh.node(0).findings.warnings.contains { $0.contains("denies all traffic") })
    }

    @Test(
        "Only listed machines bootstrap and join the cluster, even if one ignores the policy",
        arguments: [false, true])
    func clusterRoles(ignoresPolicy: Bool) throws {
        var options = SimulationOptions(
            seed: 3, machines: 5, policy: BootstrapPolicy(voterLimit: 5, servers: 5))
        options.startSpread = .milliseconds(1)
        options.keepsLogs = true
        let open = Simulation(options: options)
        func view(_ index: Int, in world: Simulation) -> ClusterView? {
            world.status(of: index)?.cluster
        }
        try open.require("a founder is elected", within: 120) { $0.clusterMembers.servers > 0 }
        let barred = try #require((0..<5).first { view($0, in: open)?.phase == .ready })

        let world = Simulation(options: options)
        world.run(until: world.now + options.startSpread)
        let others = (0..<5).filter { $0 != barred }
        let ids = try others.map(world.id)
        let policy = ResolvedPolicy(
            servers: ids.dropFirst().map { .machine($0) }, agents: [.machine(ids[0])])
        if ignoresPolicy { world.machinesWithoutAdminLog = [barred] }
        try world.administer(on: others[0]) { try $0.setPolicy(policy.encoded()) }
        try world.require("the cluster forms", within: 180) { $0.clusterMembers == (3, 1) }
        world.run(until: world.now + .seconds(60))
        #expect(world.clusterMembers == (3, 1))
        #expect(view(others[0], in: world)?.role == .agent)
        #expect(view(barred, in: world)?.role == nil)
        #expect(view(barred, in: world)?.reason.contains("access policy") == true)
        for log in world.bootstrapLogs(of: others[1]) {
            #expect(try NodeLogReplay(log).difference == nil)
        }
    }

    @Test("Only listed machines become subnet routers and exit nodes")
    func routersAndExits() throws {
        let subnet = try #require(IPPrefix("192.168.7.0/24"))
        let mesh = try AdministeredMesh(seed: 4, machines: 3) {
            $0.offeredNetworks = [1: [subnet], 2: [subnet]]
            $0.acceptedNetworks = [0: [subnet]]
            $0.exits = [1]
            $0.exitNodes = [0: "n1"]
        }
        func routers() throws -> [NodeID] {
            let node = try mesh.node(0)
            return node.forwarding.filter { ($0.prefixes + $0.standbyPrefixes).contains(subnet) }
                .compactMap { peer in
                    node.members.first { $1.certificate.staticKey == peer.key }?.key
                }
        }
        try mesh.expect(within: 30, "both routers and the exit node are used") {
            try routers().count == 2 && mesh.node(0).internetPath != .nowhere
        }
        let plant = PolicyNetwork(ranges: [subnet], via: [.machine(mesh.ids[2])])
        try mesh.apply(ResolvedPolicy(networks: ["plant": plant]), on: 0)
        try mesh.expect(within: 2, "only the listed router is used") {
            try routers() == [mesh.ids[2]] && mesh.node(0).internetPath == .nowhere
        }
        #expect(mesh.world.status(of: 0)?.exit?.state == .denied)
        #expect(mesh.world.status(of: 1)?.routes.first?.state == .denied)
        try mesh.apply(ResolvedPolicy(exits: [.machine(mesh.ids[1])]), on: 0)
        try mesh.expect(within: 2, "only the exit node is used") {
            try routers().isEmpty && mesh.node(0).internetPath != .nowhere
        }
    }

    @Test("DNS omits the machines with which a client cannot exchange traffic")
    func segments() throws {
        let mesh = try AdministeredMesh(seed: 5, machines: 3)
        let rule = AccessRule(
            from: [.machine(mesh.ids[0])], to: [.machine(mesh.ids[1])], allow: [.ping])
        try mesh.apply(ResolvedPolicy(rules: [rule]), on: 0)
        let node = try mesh.node(0)
        let table = node.names.filtered(by: node.packetFilter(), at: node.ipv6)
        let addresses = try (0..<3).map { try mesh.node($0).ipv6 }
        for (client, expected) in [(nil, [0, 1]), (addresses[1], [0, 1]), (addresses[2], [2])] {
            for index in 0..<3 {
                let name = try #require(DNSName("n\(index)")?.appending(table.zone))
                let reverse = try #require(reverseName(IPPrefix(host: addresses[index])))
                for question in [DNSQuestion(name, .a), DNSQuestion(reverse, .ptr)] {
                    let code = table.answer(question, for: client)?.code
                    #expect(code == (expected.contains(index) ? .noError : .nameError))
                }
            }
        }
    }

    @Test("A port scan fills neither the log nor the list of denials")
    func denials() throws {
        let mesh = try AdministeredMesh(seed: 5, machines: 2)
        try mesh.apply(ResolvedPolicy(), on: 0)
        var (node, actions) = (try mesh.node(0), [NodeAction]())
        for port: UInt16 in 1...500 {
            let denial = AccessDenial(
                direction: .inbound, source: .v4(port == 1 ? 1 : 2), destination: node.ipv6,
                service: .tcp(port...port))
            node.receive(.denied(denial), at: mesh.world.clock(of: 0), into: &actions)
        }
        let lines = actions.compactMap { if case .log(_, let text) = $0 { text } else { nil } }
        #expect(lines.count == 10 && lines[0].contains("denied tcp/1 from 0.0.0.1 to n0 ("))
        #expect(node.recentDenials.count == 17)
        #expect(node.recentDenials.last?.denial.service == .tcp(1...1))
    }
}

extension AdministeredMesh {
    fileprivate func apply(_ policy: ResolvedPolicy, on index: Int) throws {
        try submit(on: index) { try $0.setPolicy(policy.encoded()) }
    }
}
