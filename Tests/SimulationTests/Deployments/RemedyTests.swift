import ClusterModel
import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

@Suite("An operator who follows the remedies", .needsReleaseBuild)
struct RemedyTests {
    private typealias Machine = Deployment.Machine

    private static func site(
        _ roles: [RolePreference], _ token: Deployment.Token = .threeNodes, seed: UInt64 = 1,
        _ events: [DeploymentEvent] = []
    ) -> Deployment {
        Deployment(
            seed: seed, token: token, machines: roles.enumerated().map { Machine($0, role: $1) },
            events: events)
    }

    private static let three: [RolePreference] = [.server, .server, .server]

    /// Two public machines, and a machine behind each of two symmetric NATs.
    private static func sites(hub: Set<Deployment.Trait>, _ events: [DeploymentEvent] = [])
        -> Deployment
    {
        Deployment(
            seed: 1, token: .meshOnly,
            sites: [nil, nil, .symmetric, .symmetric].map { .init(nat: $0) },
            machines: [
                Machine(0, hub), Machine(1, site: 1), Machine(2, site: 2, pings: 3),
                Machine(3, site: 3),
            ], events: events)
    }

    /// Each deployment, by a part of the advice that repairs it.
    private static let repairs: [String: Deployment] = [
        #""cluster: etcd" in the configuration of n2"#: site([.auto, .auto, .none]),
        #""cluster: etcd" in the configuration of n1"#: site(
            three, .counted, [.init(.dropClusterOption, 1)]),
        #""role: auto""#: site(three + [.server]),
        "token new --nodes 2": site([.auto, .auto]),
        "set --add --peer": sites(hub: []),
        "--without n0": site(three, .counted, [.init(.revoke, 1), .init(.forget, 0)]),
        "set --no-metered` on n0": Deployment(
            seed: 1, token: .meshOnly,
            sites: [.init(nat: nil), .init(nat: .symmetric, blocksUDP: true)],
            machines: [Machine(0, [.hub], pings: 1), Machine(1, site: 1)],
            events: [.init(.setMetered, 0)]),
        "set --no-metered` on 45.32.0.10": Deployment(
            seed: 583, token: .meshOnly,
            sites: [.init(nat: nil), .init(nat: .symmetricSequential, blocksUDP: true)],
            machines: [Machine(0, [.invited, .metered]), Machine(1, site: 1)]),
        "set --address": site(three, .counted, [.init(.setAddress, 1)]),
        "set --relay unlimited` on 45.32.0.10": Deployment(
            seed: 1, token: .meshOnly,
            sites: [.init(nat: nil), .init(nat: .symmetric, blocksUDP: true)],
            machines: [Machine(0, [.hub, .noRelay]), Machine(1, site: 1)]),
        "forget n1": site([.auto, .auto], .meshOnly, [.init(.destroy, 1)]),
        "set --add --peer HOST": sites(hub: [.hub], [.init(.destroy, 0)]),
        "set --add --peer HOST:PORT": sites(hub: [.hub], [.init(.newAddress, 0)]),
        "start or reconnect 45.32.0.10": sites(hub: [.hub, .late]),
        "cluster init": Deployment(
            seed: 1, token: .counted, sites: [nil, .firewall, .doubleNAT].map { .init(nat: $0) },
            machines: [
                Machine(0, role: .agent, [.late]), Machine(1, site: 1),
                Machine(2, site: 2, role: .agent),
            ]),
        "set --relay unlimited": sites(hub: [.hub], [.init(.setRelay, 0)]),
        "set --no-metered": sites(hub: [.hub, .metered]),
        "forget n2": site(three, .counted, [.init(.destroy, 2)]),
        "cluster restore --without n1 --without n2": site(
            three, .counted, [.init(.destroy, 1, overlaps: true), .init(.destroy, 2)]),
        "cluster restore --without n2-": site(
            three, .counted, [.init(.clusterLeave, 1), .init(.revoke, 2)]),
        "restart the datastore on n0 and n1": site(
            three + [.auto], .threeNodes, [.init(.revoke, 2), .init(.rotateServerToken, 0)]),
        "peers --pending": site(three, .meshOnly, [.init(.revoke, 2), .init(.reinstall, 1)]),
        #""hostname: n0-"#: site(three, .counted, [.init(.copyHostname, 1)]),
        "p2p.auto.ha": Deployment(
            seed: 1, token: .kairos, machines: [Machine(0), Machine(1), Machine(2, [.otherPolicy])]),
        "set --exit-node": Deployment(
            seed: 1, token: .meshOnly,
            machines: [Machine(0, [.usesExit]), Machine(1, [.exitNode]), Machine(2, [.exitNode])],
            events: [.init(.destroy, 1)]),
        "--replaced-by": site(
            three + [.auto], .counted,
            [.init(.copyHostname, 3, overlaps: true), .init(.destroy, 0)]),
        "access apply": Deployment(
            seed: 1, token: .meshOnly, machines: [Machine(0), Machine(1)],
            access: AccessMatrix(bits: 511), events: [.init(.reinstall, 1)]),
    ]

    @Test("The advice repairs the deployment", arguments: repairs.keys.sorted())
    func adviceRepairs(advice: String) throws {
        let run = DeploymentRun(try #require(Self.repairs[advice]), through: .events)
        #expect(run.failure == nil, "\(run.report)")
        #expect(run.remedies.contains { Remedy($0).text.contains(advice) }, "\(run.remedies)")
    }

    @Test(
        "A run fails if a remedy is refused, changes nothing, is missing or starts over needlessly",
        arguments: [
            (Remedy(.run(.clusterRemove("n9"), on: .server)), "is refused"),
            (Remedy(.run(.set(.exitNode("off")), on: .server)), "changes nothing"),
            (Remedy(.run(.doctor, on: .thisMachine)), "no finding has a possible remedy"),
            (Remedy(.startOver(tokenCommand: "token new")), "start over"),
        ])
    func wrongAdviceFails(remedy: Remedy, failure: String) {
        let run = DeploymentRun(
            Self.site(Self.three, .counted, [.init(.destroy, 2)]), editRemedy: { _ in remedy })
        #expect(
            run.failure?.invariant == .remedy && run.failure?.text.contains(failure) == true,
            "\(run.report)")
    }

    @Test("A machine outside the cluster does not advise removing an agent that has been removed")
    func removedAgent() {
        let machines = [
            Machine(0, role: .none, [.usesExit]), Machine(1), Machine(2, role: .agent, [.exitNode]),
        ]
        expectPasses(
            Deployment(seed: 1, token: .founder, machines: machines, events: [.init(.destroy, 2)]),
            through: .events)
    }

    @Test(
        "`cluster rejoin` moves a server or an agent to its configured address", arguments: [1, 3])
    func rejoinChangesAddress(machine: Int) {
        let run = DeploymentRun(
            Self.site(Self.three + [.agent], .counted, [.init(.setAddress, machine)]),
            editRemedy: { remedy in
                var edited = remedy
                edited.steps.removeAll { $0.action.loss == nil }
                return edited
            })
        #expect(
            run.failure == nil && run.remedies == [.run(.clusterRejoin, on: .thisMachine)],
            "\(run.report)")
    }

    @Test("`cluster rejoin` does not move a machine to another member's address")
    func rejoinKeepsAddress() throws {
        let world = DeploymentRun(Self.site(Self.three + [.agent], .counted), through: .boot)
            .simulation
        let (kept, taken) = (world.node(of: 3)?.ipv4, world.node(of: 0)?.ipv4)
        world.changeSettings(of: 3) { $0.fixedIPv4 = taken }
        world.crash(3, downTime: .seconds(1))
        world.run(until: world.now + .seconds(30))
        let warning = try #require(world.node(of: 3)?.findings.warnings.first)
        #expect(warning.contains("n0 has that address") && !warning.contains("rejoin"))

        try world.perform(on: 3) { try $0.rejoinCluster() }
        world.run(until: world.now + .seconds(60))
        #expect(world.node(of: 3)?.ipv4 == kept && world.status(of: 3)?.cluster.phase == .joined)
    }

    @Test(
        "A new machine joins the cluster after a voter was revoked",
        arguments: [Deployment.Token.counted, .founder, .namedVoters],
        [DeploymentEvent.Kind.revoke, .withdraw])
    func joinsWithoutVoter(token: Deployment.Token, kind: DeploymentEvent.Kind) {
        let run = DeploymentRun(
            Self.site(Self.three + [.agent], token, [.init(kind, 0, 1), .init(.reinstall, 3)]),
            through: .events)
        #expect(run.failure == nil, "\(run.report)")
    }

    @Test("Two agents that have joined with the same address get different ones")
    func duplicateAddress() throws {
        let world = DeploymentRun(
            Self.site(Self.three + [.agent, .agent], .counted), through: .boot
        ).simulation
        func restart(_ machine: Int, address: IPAddress?) {
            world.changeSettings(of: machine) { $0.fixedIPv4 = address }
            world.crash(machine, downTime: .seconds(1))
            world.run(until: world.now + .seconds(30))
        }
        func rejoin(_ machine: Int) throws {
            try world.perform(on: machine) { try $0.rejoinCluster() }
            world.run(until: world.now + .seconds(60))
        }
        // One agent takes the address of another that is off.
        let shared = world.node(of: 3)?.ipv4
        world.crash(3, downTime: .seconds(150))
        restart(4, address: shared)
        try rejoin(4)
        restart(4, address: nil)
        world.run(until: world.now + .seconds(60))
        try #require(world.node(of: 3)?.ipv4 == shared && world.node(of: 4)?.ipv4 == shared)

        let advised = try #require(
            [3, 4].first {
                world.node(of: $0)?.findings.warnings.contains { $0.contains("cluster rejoin") }
                    == true
            })
        try rejoin(advised)
        #expect(world.node(of: 3)?.ipv4 != world.node(of: 4)?.ipv4)
        #expect([3, 4].allSatisfy { world.status(of: $0)?.cluster.phase == .joined })
    }

    @Test("`cluster init` is advised only on a machine that can vote")
    func initNeedsVoter() {
        expectPasses(
            Deployment(
                seed: 1, token: .counted, machines: [Machine(0, [.growthToken]), Machine(1)]),
            through: .boot)
    }

    @Test("Agents forget a founder that was removed and forgotten")
    func forgottenFounder() {
        let run = DeploymentRun(
            Self.site([.agent] + Self.three, .founder, [.init(.forget, 1)]), through: .calm)
        #expect(
            run.failure == nil && run.simulation.node(of: 0)?.members.count == 2, "\(run.report)")
    }

    @Test(
        "Machines with `role: server` get their slots without an operator",
        arguments: UInt64(1)...4, 2...3)
    func serverRoleWins(seed: UInt64, servers: Int) {
        let run = DeploymentRun(
            Self.site((0..<7).map { $0 < servers ? .server : .auto }, seed: seed), through: .boot)
        #expect(run.failure == nil && run.remedies.isEmpty, "\(run.report)")
    }

    @Test(
        "Kairos masters form a cluster with workers that have other settings", arguments: [1, 3],
        [2, 14])
    func kairosRoles(masters: Int, workers: Int) {
        let machines = (0..<masters + workers).map {
            $0 < masters
                ? Machine($0, role: .server)
                : Machine($0, role: .agent, $0 == masters ? [.otherPolicy, .late] : [.otherPolicy])
        }
        let run = DeploymentRun(
            Deployment(seed: 1, token: .kairos, machines: machines), through: .boot)
        #expect(run.failure == nil && run.remedies.isEmpty, "\(run.report)")
    }

    @Test("An agent that learns late of a restore logs no warning")
    func lateNewsOfRestore() {
        expectPasses(
            Deployment(
                seed: 920_089, token: .edgevpn,
                sites: [
                    .init(nat: nil, latency: 25), .init(nat: nil, latency: 40),
                    .init(nat: .symmetric, latency: 3), .init(nat: .doubleNAT, latency: 32),
                    .init(nat: .firewall, latency: 27, blocksUDP: true),
                ],
                machines: [
                    Machine(0, [.hub]),
                    Machine(1, site: 1, role: .agent, [.exitNode, .growthToken, .hub]),
                    Machine(2, site: 2, [.growthToken, .usesExit], pings: 6),
                    Machine(3, site: 3, role: .agent, pings: 5),
                    Machine(4, site: 4, [.growthToken, .usesExit], pings: 8),
                    Machine(5, site: 2, [.otherPolicy], pings: 3),
                    Machine(6, site: 4, role: .agent), Machine(7, site: 4, role: .agent, pings: 8),
                    Machine(8, site: 3, role: .agent, [.growthToken], pings: 2),
                    Machine(9, site: 4, pings: 8),
                    Machine(10, site: 4, role: .agent, [.exitNode], pings: 4),
                ], options: [.diskLoss, .heavyLoss, .openRouters, .staggeredStart],
                events: [.init(.setHostname, 1), .init(.clusterRestore, 1)]), through: .events)
    }

    @Test(
        "Planned maintenance logs no warning",
        arguments: [
            DeploymentEvent.Kind.clusterRestore, .clusterUpgrade, .clusterMove, .clusterLeave,
        ])
    func maintenanceIsQuiet(kind: DeploymentEvent.Kind) {
        expectPasses(
            Self.site([.auto, .auto, .auto, .auto, .none], .counted, [.init(kind, 1)]),
            through: .events)
    }
}
