import ClusterModel
import Prerequisites
import Simulator
import Testing

@Suite("Wrong verdicts that generated deployments have found", .needsReleaseBuild)
struct FoundVerdictFailureTests {
    private typealias Machine = Deployment.Machine
    private typealias Site = Deployment.Site

    @Test(
        "A server reports its failing traffic to a server that was removed or left out of a restore",
        arguments: [DeploymentRun.Drill.retired, .inPlace])
    func trafficToFormerServer(drill: DeploymentRun.Drill) {
        let servers = (0..<3).map { Machine($0, pings: ($0 + 1) % 3) }
        // With fewer members, the cut-off server soon reports that all of them are dead.
        let others = (3..<12).map { Machine($0, role: .none) }
        let deployment = Deployment(
            seed: 1, token: .counted, machines: servers + others,
            events: [.init(.abandonedDrill, 1, drill.union(.onServer).rawValue)])
        expectPasses(deployment, through: .events)
    }

    @Test("A node is not healthy while rumors keep reviving a member that it cannot reach")
    func revivedButUnreachable() {
        let deployment = Deployment(
            seed: 7_100_000, token: .meshOnly,
            sites: [
                Site(nat: nil, latency: 9),
                Site(nat: .portRestricted, latency: 39, blocksUDP: true),
                Site(nat: .portRestricted, latency: 44),
            ],
            machines: [
                Machine(0, role: .agent), Machine(1, site: 1),
                Machine(2, site: 2, role: .none, pings: 1),
            ],
            events: [.init(.setMetered, 0, overlaps: true)])
        expectPasses(deployment, through: .events)
    }

    @Test("A node is not healthy while its tunnel to a member works only inbound")
    func oneWayTunnel() {
        let deployment = Deployment(
            seed: 37, token: .manualInit,
            sites: [Site(nat: nil, latency: 47), Site(nat: .symmetricSequential, latency: 29)],
            machines: [
                Machine(0), Machine(1, site: 1, pings: 3), Machine(2, site: 1),
                Machine(3, site: 1, pings: 0),
            ],
            events: [.init(.oneWayCut, 1, 0, seconds: 40, overlaps: true)])
        expectPasses(deployment, through: .events)
    }

    @Test("A failed tunnel that nothing needs is not reported")
    func unusedTunnel() {
        let deployment = Deployment(
            seed: 55, token: .edgevpn,
            sites: [
                Site(nat: .doubleNAT, latency: 19, loss: 15),
                Site(nat: .firewall, latency: 43, loss: 3),
                Site(nat: .symmetricSequential, latency: 37, loss: 15),
                Site(nat: .firewall, latency: 21, loss: 5),
            ],
            machines: [
                Machine(0, pings: 2),
                Machine(1, site: 1, role: .agent, [.metered, .otherPolicy], pings: 2),
                Machine(2, site: 2, role: .agent),
                Machine(3, site: 3, role: .server, [.growthToken], pings: 4),
                Machine(4, site: 2, role: .agent, pings: 8),
                Machine(5, site: 2, role: .agent, [.metered], pings: 7),
                Machine(6, site: 2, pings: 12), Machine(7, site: 2, role: .none, pings: 10),
                Machine(8, site: 2, role: .none, [.ephemeral], pings: 3),
                Machine(9, site: 3, role: .agent), Machine(10, site: 3, [.metered]),
                Machine(11, site: 3, role: .none), Machine(12, site: 3, [.growthToken]),
            ],
            options: [.noBackup, .publicDHT, .sameSubnets],
            events: [
                .init(.setAddress, 11), .init(.setAddress, 6), .init(.forget, 9),
                .init(.setHostname, 4), .init(.setRelay, 0),
            ])
        expectPasses(deployment)
    }

    @Test("A node is not healthy while it sends packets to a dead agent")
    func trafficToDeadAgent() {
        let deployment = Deployment(
            seed: 20_270_104_054, token: .namedVoters,
            sites: [
                Site(nat: nil, latency: 44), Site(nat: .doubleNAT, latency: 46),
                Site(nat: .symmetric, latency: 31),
            ],
            machines: [
                Machine(0, role: .agent), Machine(1, site: 1, role: .agent), Machine(2, site: 2),
                Machine(3, site: 2, role: .agent, pings: 1),
            ],
            events: [.init(.oneWayCut, 1, 0, seconds: 40, overlaps: true)])
        expectPasses(deployment, through: .events)
    }

    @Test("Packets that the policy denies after a reinstall count as a reported problem")
    func deniedAfterReinstall() {
        let deployment = Deployment(
            seed: 7_100_064, token: .meshOnly,
            sites: [Site(nat: nil, latency: 49), Site(nat: .doubleNAT, latency: 45)],
            machines: [Machine(0, role: .none), Machine(1, site: 1, role: .server, pings: 0)],
            access: AccessMatrix(bits: 22_347),
            events: [.init(.reinstall, 0)])
        expectPasses(deployment, through: .events)
    }

    @Test("A healthy verdict just before the first reply is not a violation")
    func verdictAtRecovery() {
        let deployment = Deployment(
            seed: 7_100_083, token: .meshOnly,
            sites: [
                Site(nat: nil, latency: 47), Site(nat: .symmetricSequential, latency: 48),
                Site(nat: .doubleNAT, latency: 10, blocksUDP: true),
                Site(nat: .portRestricted, latency: 16),
            ],
            machines: [
                Machine(0, role: .agent), Machine(1, site: 1, role: .agent),
                Machine(2, site: 2, role: .agent, [.branchRouter]),
                Machine(3, site: 3, role: .agent, [.acceptsRoutes]),
            ],
            options: [.dht],
            events: [.init(.newAddress, 0, overlaps: true)])
        expectPasses(deployment, through: .events)
    }

    @Test("A metered node is not healthy while its relayed tunnel works only inbound")
    func oneWayRelay() {
        let deployment = Deployment(
            seed: 37, token: .manualInit,
            sites: [Site(nat: nil, latency: 47), Site(nat: .symmetricSequential, latency: 29)],
            machines: [
                Machine(0, [.branchRouter, .exitNode, .hub, .invited], pings: 3),
                Machine(1, site: 1, [.acceptsRoutes, .branchRouter, .exitNode], pings: 3),
                Machine(2, site: 1, [.branchRouter], pings: 1),
                Machine(3, site: 1, [.acceptsRoutes, .exitNode, .metered], pings: 0),
            ],
            options: [.dht, .noMulticast, .openRouters],
            events: [
                .init(.oneWayCut, 1, 0, seconds: 40, overlaps: true),
                .init(.damagedFiles, 0, 99, overlaps: true),
            ])
        expectPasses(deployment, through: .events)
    }

    @Test("A node is not healthy when a rumor revives a subnet router that it cannot reach")
    func revivedRouter() {
        let deployment = Deployment(
            seed: 8_100_072, token: .manualInit,
            sites: [
                Site(nat: nil, latency: 33), Site(nat: .firewall, latency: 25),
                Site(nat: .symmetric, latency: 10),
            ],
            machines: [
                Machine(0, [.acceptsRoutes, .hub], pings: 1),
                Machine(1, site: 1, role: .server, pings: 5),
                Machine(2, site: 2, role: .agent, [.acceptsRoutes], pings: 1),
                Machine(3, site: 2, role: .agent, [.branchRouter], pings: 5),
                Machine(4, site: 1, role: .server, [.acceptsRoutes], pings: 6),
                Machine(5, site: 1, pings: 2),
                Machine(6, site: 2, role: .agent, [.acceptsRoutes], pings: 3),
            ],
            options: [
                .addressChanges, .birthdayPunching, .crashes, .datastoreErrors, .noMulticast,
                .partitions, .reordering, .sameSubnets, .wrongClocks,
            ],
            events: [
                .init(.reinstall, 1, overlaps: true),
                .init(.sitePowerCut, 2, seconds: 25, overlaps: true),
                .init(.setMetered, 0, overlaps: true),
            ])
        expectPasses(deployment, through: .events)
    }

    @Test("A reinstalled router that the policy denies does not hide the loss of its subnet")
    func deniedReplacementRouter() {
        let deployment = Deployment(
            seed: 9_400_033, token: .manualInit, sites: [Site(nat: .portRestricted, latency: 13)],
            machines: [
                Machine(0, [.acceptsRoutes]), Machine(2, [.branchRouter, .invited, .usesExit]),
            ],
            access: AccessMatrix(bits: 14003), events: [.init(.reinstallInTurn, 2)])
        expectPasses(deployment, through: .events)
    }

    @Test("A client is not healthy until its tunnel to a restarted exit node works")
    func restartedExitNode() {
        let deployment = Deployment(
            seed: 10_000_009, token: .edgevpn,
            sites: [
                Site(nat: .portRestricted, latency: 16),
                Site(nat: .symmetricSequential, latency: 9),
            ],
            machines: [
                Machine(0, [.usesExit]), Machine(1, site: 1, [.exitNode]),
                Machine(2, site: 1, [.metered]),
            ],
            options: [.publicDHT],
            events: [
                .init(.clusterScale, 0, 5, seconds: 12, overlaps: true),
                .init(.clusterScale, 0, 1, seconds: 12, overlaps: true),
                .init(.restart, 1, seconds: 40),
            ])
        expectPasses(deployment, through: .events)
    }

    @Test("A new suspicion does not hide a failed tunnel")
    func suspectWithFailedTunnel() {
        let deployment = Deployment(
            seed: 9_400_293, token: .counted,
            sites: [
                Site(nat: nil, latency: 16), Site(nat: .doubleNAT, latency: 1),
                Site(nat: .symmetric, latency: 17), Site(nat: .firewall, latency: 35),
                Site(nat: .symmetric, latency: 4),
            ],
            machines: [
                Machine(0, [.growthToken, .hub], pings: 5),
                Machine(1, site: 1, [.growthToken], pings: 5), Machine(2, site: 2, pings: 4),
                Machine(3, site: 3, [.acceptsRoutes, .growthToken], pings: 5),
                Machine(4, site: 4, [.acceptsRoutes], pings: 1),
                Machine(5, site: 4, [.acceptsRoutes], pings: 2),
            ],
            options: [.birthdayPunching, .noBackup, .openRouters, .wrongClocks],
            events: [
                .init(.reinstallInTurn, 0), .init(.powerCut, 3, seconds: 25),
                .init(.restart, 1, seconds: 8), .init(.dropClusterOption, 1),
                .init(.oneWayCut, 0, 2, seconds: 40),
            ])
        expectPasses(deployment, through: .events)
    }

    @Test("A peer's death does not hide that its tunnel had failed")
    func deadWithFailedTunnel() {
        let deployment = Deployment(
            seed: 10_300_016, token: .meshOnly,
            sites: [
                Site(nat: nil, latency: 48), Site(nat: nil, latency: 5),
                Site(nat: .fullCone, latency: 43),
                Site(nat: .firewall, latency: 2, blocksUDP: true),
            ],
            machines: [
                Machine(0, role: .none, [.hub, .metered, .usesExit]),
                Machine(1, site: 1, [.hub, .subnetRouter]),
                Machine(2, site: 2, role: .none, [.exitNode]),
                Machine(3, site: 3, role: .server, pings: 2), Machine(8, site: 3, role: .agent),
                Machine(10, site: 2, role: .none, [.acceptsRoutes], pings: 8),
            ],
            options: [.addressChanges, .reordering, .wrongClocks],
            events: [
                .init(.powerCut, 0, seconds: 8, overlaps: true),
                .init(.setMetered, 1, overlaps: true),
            ])
        expectPasses(deployment, through: .events)
    }
}
