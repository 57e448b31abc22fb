import ClusterPlan
import Prerequisites
import Simulator
import Testing

@Suite(
    "Wrong verdicts, addresses and advice that generated deployments have found", .needsReleaseBuild
)
struct FoundFailureTests {
    private typealias Machine = Deployment.Machine
    private typealias Site = Deployment.Site

    @Test("A reinstalled machine's second choice of address yields to a running machine")
    func secondGuessedAddress() {
        let deployment = Deployment(
            seed: 20_270_104_077, token: .kairos,
            sites: [Site(nat: .portRestricted, latency: 40)],
            machines: [
                Machine(0, [.hub]), Machine(1, [.late, .usesExit], pings: 5), Machine(2),
                Machine(3, [.acceptsRoutes], pings: 1),
                Machine(4, [.late, .subnetRouter], pings: 7),
                Machine(5, [.acceptsRoutes, .usesExit]), Machine(6, [.acceptsRoutes]),
                Machine(7, pings: 4), Machine(9, [.usesExit], pings: 7),
            ],
            options: [.smallAddressRange],
            events: [
                .init(.reinstall, 1, overlaps: true),
                .init(.restart, 9, seconds: 25, overlaps: true),
                .init(.reinstall, 0, overlaps: true),
            ])
        expectPasses(deployment, through: .events)
    }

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

    @Test("A metered machine becomes quiet after it has left a cluster at another site")
    func meteredMachineLeavesCluster() {
        let deployment = Deployment(
            seed: 1, token: .counted, sites: [Site(nat: nil), Site(nat: .portRestricted)],
            machines: [
                Machine(0, [.hub]), Machine(1), Machine(2, site: 1, [.metered]),
                Machine(3, role: .none),
            ],
            events: [.init(.clusterLeave, 2)])
        expectPasses(deployment)
    }

    @Test("A revoked machine that keeps running stays within the budget of its metered site")
    func revokedMeteredMachine() {
        let deployment = Deployment(
            seed: 1, token: .counted, sites: [Site(nat: nil), Site(nat: .symmetric)],
            machines: [
                Machine(0, [.hub]), Machine(1, site: 1, role: .none, [.metered]),
                Machine(2, site: 1, role: .none, [.metered]), Machine(3), Machine(4),
                Machine(5, role: .none),
            ],
            events: [.init(.revoke, 2)])
        expectPasses(deployment)
    }

    @Test("A restore leaves out a reinstalled server by its hostname")
    func restoreWithoutReinstalledServer() {
        let deployment = Deployment(
            seed: 9_200_329, token: .edgevpn, machines: (0..<3).map { Machine($0, role: .server) },
            events: [
                .init(.reinstallInTurn, 0),
                .init(.serversReturn, 0, DeploymentRun.Drill.inPlace.rawValue),
            ])
        expectPasses(deployment, through: .events)
    }

    @Test("No rebuild is advised on a machine that has left the cluster")
    func rebuildAfterLeaving() {
        let deployment = Deployment(
            seed: 1, token: .counted, machines: [Machine(0, [.hub])] + (1..<4).map { Machine($0) },
            events: [.init(.clusterLeave, 0), .init(.reinstallServers, 0)])
        expectPasses(deployment, through: .events)
    }

    @Test(
        "A guest works again after a reinstalled machine has guessed its address",
        arguments: UInt64(1)...8)
    func guessedAddressOfGuest(seed: UInt64) {
        let deployment = Deployment(
            seed: seed, token: .counted,
            machines: (0..<3).map { Machine($0) } + [Machine(3, role: .none, [.hub])],
            options: [.smallAddressRange],
            events: [.init(.addGuest, 3), .init(.reinstallServers, 0)])
        expectPasses(deployment, through: .reachability)
    }

    @Test("Members keep no path open to a configured peer that is metered")
    func meteredConfiguredPeer() {
        let deployment = Deployment(
            seed: 20_270_104_180, token: .meshOnly,
            sites: [
                Site(nat: nil, latency: 26), Site(nat: nil, latency: 28),
                Site(nat: .symmetric, latency: 45), Site(nat: .doubleNAT, latency: 19),
            ],
            machines: [
                Machine(0, role: .agent, [.hub]), Machine(1, site: 1, [.hub]), Machine(3, site: 3),
                Machine(4, site: 2, role: .agent),
            ],
            options: [.diskLoss],
            events: [.init(.setMetered, 1, overlaps: true)])
        expectPasses(deployment)
    }

    @Test("A revoked machine stays within the budget of a configured peer that is metered")
    func revokedMachineAndMeteredPeer() {
        let deployment = Deployment(
            seed: 20_270_104_180, token: .meshOnly,
            sites: [
                Site(nat: nil, latency: 26), Site(nat: nil, latency: 28),
                Site(nat: .symmetric, latency: 45), Site(nat: .doubleNAT, latency: 19),
            ],
            machines: [
                Machine(0, role: .agent, [.hub, .noRelay]), Machine(1, site: 1, [.hub], pings: 9),
                Machine(2, site: 2, role: .none), Machine(3, site: 3),
                Machine(4, site: 2, role: .agent, [.invited], pings: 3),
                Machine(5, site: 3, [.invited], pings: 4),
                Machine(6, site: 3, [.invited, .noRelay], pings: 10),
                Machine(7, site: 2, role: .none, [.noRelay], pings: 4),
                Machine(8, site: 3, pings: 10), Machine(9, site: 2, pings: 5), Machine(10, site: 2),
                Machine(11, site: 2, role: .none, [.noRelay], pings: 5),
            ],
            options: [
                .addressChanges, .birthdayPunching, .crashes, .datastoreErrors, .diskLoss,
                .noMulticast, .partitions, .staggeredStart,
            ], access: AccessMatrix(bits: 24_813),
            events: [.init(.setMetered, 1, overlaps: true), .init(.revoke, 3)])
        expectPasses(deployment)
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

    @Test("A pending machine that has met only a revoked one gets admitted")
    func adviceOfPendingMachine() {
        let deployment = Deployment(
            seed: 7_100_027, token: .namedVoters,
            sites: [
                Site(nat: .doubleNAT, latency: 19), Site(nat: .firewall, latency: 47),
                Site(nat: .addressRestricted, latency: 19), Site(nat: .doubleNAT, latency: 45),
            ],
            machines: [
                Machine(0, [.acceptsRoutes], pings: 4),
                Machine(1, site: 1, [.growthToken], pings: 3),
                Machine(2, site: 2, [.acceptsRoutes], pings: 1), Machine(3, site: 3, pings: 4),
                Machine(4, site: 3, [.acceptsRoutes], pings: 3),
            ],
            options: [.birthdayPunching, .noBackup, .openRouters, .publicDHT],
            events: [.init(.revoke, 0), .init(.reinstallInTurn, 1)])
        expectPasses(deployment, through: .events)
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

    @Test("The operator does not sign on a pending machine that a revoked one accepts")
    func signingMachine() {
        let deployment = Deployment(
            seed: 20_270_104_055, token: .threeNodes,
            sites: [Site(nat: .portRestricted, latency: 15)],
            machines: [
                Machine(0, role: .agent), Machine(1, role: .agent), Machine(7, role: .server),
                Machine(8, role: .server), Machine(9, role: .agent),
            ],
            options: [.noMulticast],
            events: [.init(.revoke, 1), .init(.reinstallInTurn, 9)])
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

    @Test("An unplugged machine does not cut off the others behind its router")
    func unpluggedMachineBehindNAT() {
        let deployment = Deployment(
            seed: 20_270_104_204, token: .namedVoters,
            sites: [
                Site(nat: nil, latency: 47), Site(nat: nil, latency: 5),
                Site(nat: .portRestricted, latency: 3), Site(nat: .addressRestricted, latency: 24),
            ],
            machines: [
                Machine(0, [.hub]), Machine(1, site: 1, [.hub, .metered], pings: 3),
                Machine(2, site: 2), Machine(3, site: 3), Machine(6, site: 3, pings: 2),
            ],
            events: [.init(.setMetered, 0), .init(.abandonedDrill, 3)])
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

    @Test("A metered hub that machines without UDP cannot reach advises to relay")
    func meteredHubWithoutPeers() {
        let deployment = Deployment(
            seed: 8_100_112, token: .meshOnly,
            sites: [
                Site(nat: nil, latency: 1, loss: 7), Site(nat: nil, latency: 50, loss: 1),
                Site(nat: .fullCone, latency: 4, loss: 1, blocksUDP: true),
                Site(nat: .symmetric, latency: 1, loss: 11, blocksUDP: true),
            ],
            machines: [
                Machine(0, [.hub, .subnetRouter], pings: 5), Machine(1, site: 1, [.hub, .metered]),
                Machine(2, site: 2, role: .agent, pings: 13), Machine(3, site: 3, [.acceptsRoutes]),
                Machine(4, site: 3, role: .agent), Machine(5, site: 2, pings: 14),
                Machine(6, site: 3, [.late]), Machine(7, site: 3, [.subnetRouter]),
                Machine(8, site: 2, [.subnetRouter], pings: 9),
                Machine(9, site: 3, [.metered], pings: 14),
                Machine(10, site: 3, role: .none, pings: 5),
                Machine(11, site: 3, [.late, .metered, .subnetRouter], pings: 6),
                Machine(12, site: 2, pings: 3), Machine(13, site: 2, role: .none, [.late]),
                Machine(14, site: 2),
            ],
            options: [
                .birthdayPunching, .dht, .diskLoss, .heavyLoss, .noBackup, .openRouters,
                .reordering,
            ],
            events: [
                .init(.history, 11), .init(.withdraw, 0), .init(.history, 8),
                .init(.slowCPU, 4, seconds: 1),
            ])
        expectPasses(deployment, through: .events)
    }

    @Test("A full address range does not advise to forget a server while none runs")
    func fullRangeWithoutServers() {
        let deployment = Deployment(
            seed: 8_100_192, token: .manualInit,
            sites: [
                Site(nat: nil, latency: 36), Site(nat: nil, latency: 10),
                Site(nat: .portRestricted, latency: 45, blocksUDP: true),
                Site(nat: .portRestricted, latency: 1), Site(nat: nil, latency: 42),
            ],
            machines: [
                Machine(0, [.hub], pings: 9), Machine(1, site: 1, [.hub], pings: 4),
                Machine(2, site: 2, role: .agent, pings: 5), Machine(3, site: 3, pings: 8),
                Machine(4, site: 4), Machine(5, site: 4, pings: 2), Machine(6, site: 3, pings: 9),
                Machine(7, site: 3, pings: 2),
                Machine(8, site: 2, role: .agent, [.metered], pings: 10),
                Machine(9, site: 2, role: .agent, [.metered]), Machine(10, site: 2, [.metered]),
            ],
            options: [.openRouters, .smallAddressRange, .staggeredStart],
            events: [.init(.setMetered, 1), .init(.copyHostname, 4), .init(.reinstallServers, 8)])
        expectPasses(deployment, through: .events)
    }

    @Test("A checkpoint may end an invitation whose joins have earlier dates than others")
    func endedInvitation() {
        let deployment = Deployment(
            seed: 8_100_168, token: .namedVoters,
            sites: [
                Site(nat: nil, latency: 31), Site(nat: nil, latency: 7),
                Site(nat: .symmetric, latency: 26), Site(nat: .addressRestricted, latency: 31),
            ],
            machines: [
                Machine(0, [.hub], pings: 3), Machine(1, site: 1, role: .agent, [.hub]),
                Machine(2, site: 2, [.growthToken], pings: 10), Machine(3, site: 3, [.growthToken]),
                Machine(4, site: 2, pings: 11), Machine(5, site: 3, role: .agent, pings: 7),
                Machine(6, site: 2, pings: 11), Machine(7, site: 2, role: .agent, pings: 5),
                Machine(8, site: 3, role: .agent), Machine(9, site: 3, [.acceptsRoutes], pings: 4),
                Machine(10, site: 3, role: .none), Machine(11, site: 3, role: .none),
                Machine(12, site: 2, [.growthToken], pings: 4),
            ],
            options: [.noMulticast, .wrongClocks],
            events: [
                .init(.sitePowerCut, 12, seconds: 1, overlaps: true),
                .init(.damagedFiles, 0, 99, overlaps: true), .init(.history, 3),
                .init(.reinstallInTurn, 3), .init(.history, 12),
            ])
        expectPasses(deployment, through: .events)
    }

    @Test("Members meet through the DHT after faults have used up their allowance of failures")
    func exhaustedMeetings() {
        let deployment = Deployment(
            seed: 8_100_304, token: .counted,
            sites: [
                Site(nat: .portRestricted, latency: 10, loss: 15),
                Site(nat: .doubleNAT, latency: 36, loss: 12),
                Site(nat: .symmetricSequential, latency: 8, loss: 12),
                Site(nat: .doubleNAT, latency: 36, loss: 4),
            ],
            machines: [
                Machine(0, role: .agent, pings: 7),
                Machine(1, site: 1, role: .none, [.acceptsRoutes, .growthToken, .usesExit]),
                Machine(2, site: 2, role: .server, [.exitNode], pings: 5),
                Machine(3, site: 3, role: .none, [.subnetRouter], pings: 6),
                Machine(4, site: 2, role: .none, pings: 6),
                Machine(5, site: 3, role: .agent, [.subnetRouter]),
                Machine(6, site: 2, role: .server),
                Machine(7, site: 2, role: .none, [.acceptsRoutes], pings: 9),
                Machine(8, site: 3, role: .agent, [.acceptsRoutes, .usesExit]),
                Machine(9, site: 2, role: .server), Machine(10, site: 2, role: .none, pings: 7),
                Machine(11, site: 3, role: .none, [.growthToken], pings: 9),
                Machine(12, site: 2, role: .none, [.exitNode, .subnetRouter], pings: 4),
            ],
            options: [
                .addressChanges, .diskLoss, .heavyLoss, .partitions, .publicDHT, .reordering,
            ],
            access: AccessMatrix(bits: 32025))
        expectPasses(deployment, through: .boot)
    }

    @Test("A rebuild does not bring back a machine that was forgotten after the backup")
    func forgottenBeforeRebuild() {
        let deployment = Deployment(
            seed: 422, token: .counted, sites: [Site(nat: .portRestricted, latency: 49)],
            machines: [
                Machine(0, [.acceptsRoutes, .branchRouter, .hub, .late]),
                Machine(1, [.acceptsRoutes, .usesExit], pings: 0),
            ],
            options: [.sameSubnets, .wrongClocks],
            events: [.init(.revoke, 0), .init(.abandonedDrill, 1), .init(.reinstallInTurn, 1)])
        expectPasses(deployment, through: .events)
    }

    @Test("Dozens of machines without a hub connect after a boot with faults")
    func manyMeetings() {
        let deployment = Deployment(
            seed: 8_100_227, token: .edgevpn,
            sites: [
                Site(nat: .portRestricted, latency: 9, loss: 10),
                Site(nat: .symmetric, latency: 18, loss: 7),
                Site(nat: .doubleNAT, latency: 29, loss: 3),
                Site(nat: .doubleNAT, latency: 39, loss: 15),
            ],
            machines: [
                Machine(0, role: .agent), Machine(1, site: 1, role: .none),
                Machine(2, site: 2, role: .none), Machine(3, site: 3, role: .agent, pings: 10),
                Machine(4, site: 3, role: .agent), Machine(5, site: 1, role: .agent),
                Machine(6, site: 3, role: .none), Machine(7, site: 1, role: .agent),
                Machine(8, site: 1, role: .none, pings: 33),
                Machine(9, site: 2, role: .none, [.noRelay]),
                Machine(10, site: 1, role: .agent, pings: 14), Machine(11, site: 2, role: .agent),
                Machine(12, site: 3, role: .agent, [.noRelay]),
                Machine(13, site: 1, role: .agent, pings: 28),
                Machine(14, site: 3, role: .agent, [.growthToken]),
                Machine(15, site: 1, role: .agent, pings: 26),
                Machine(16, site: 3, role: .agent, [.growthToken, .noRelay], pings: 24),
                Machine(17, site: 3, role: .none), Machine(18, site: 2, role: .agent),
                Machine(19, site: 3, role: .none), Machine(20, site: 2, role: .agent),
                Machine(21, site: 1, role: .none), Machine(22, site: 3, role: .none),
                Machine(23, site: 2, [.noRelay]), Machine(24, site: 2, role: .agent, [.noRelay]),
                Machine(25, site: 3, role: .none), Machine(26, site: 2, role: .agent, [.noRelay]),
                Machine(27, site: 1, role: .agent, pings: 10), Machine(28, site: 3, role: .agent),
                Machine(29, site: 3, role: .agent, [.growthToken]),
                Machine(30, site: 2, role: .agent), Machine(31, site: 2, role: .agent),
                Machine(32, site: 2, role: .none), Machine(33, site: 1, role: .agent, pings: 30),
                Machine(34, site: 3, role: .agent), Machine(35, site: 1, role: .agent),
                Machine(36, site: 3, role: .agent, [.noRelay]),
                Machine(37, site: 3, role: .agent, [.noRelay]),
            ],
            options: [
                .addressChanges, .crashes, .datastoreErrors, .diskLoss, .noBackup, .publicDHT,
                .sameSubnets,
            ])
        expectPasses(deployment, through: .boot)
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

    @Test(
        "A metered hub selects another hub as its home relay, not a machine behind a firewall",
        arguments: [[], [DeploymentEvent(.isolation, 0, seconds: 40)]])
    func homeRelayBehindFirewall(events: [DeploymentEvent]) {
        let deployment = Deployment(
            seed: 9_400_096, token: .meshOnly,
            sites: [
                Site(nat: nil, latency: 42), Site(nat: nil, latency: 25),
                Site(nat: .firewall, latency: 14), Site(nat: .symmetric, latency: 38),
            ],
            machines: [
                Machine(0, [.hub]), Machine(1, site: 1, [.hub, .late, .metered]),
                Machine(2, site: 2),
            ] + (3..<9).map { Machine($0, site: 3) }, events: events)
        expectPasses(deployment)
    }

    @Test("The scans of a private DHT spare the uplink of a metered machine that is off")
    func scansForMeteredMachine() {
        let deployment = Deployment(
            seed: 9_400_193, token: .meshOnly,
            sites: [Site(nat: nil), Site(nat: nil), Site(nat: .symmetric, latency: 37)],
            machines: [
                Machine(0, [.hub]), Machine(1, site: 1, [.hub]), Machine(2, site: 2, [.metered]),
            ],
            options: [.dht], events: [.init(.isolation, 1, seconds: 25), .init(.withdraw, 0)])
        expectPasses(deployment)
    }

    @Test("A hub whose members are all gone spares the uplink of their site")
    func isolatedHub() {
        let deployment = Deployment(
            seed: 9_600_026, token: .meshOnly, sites: [Site(nat: nil), Site(nat: .portRestricted)],
            machines: [Machine(0, [.hub]), Machine(1, site: 1), Machine(2, site: 1, [.metered])],
            events: [.init(.destroy, 1)])
        expectPasses(deployment)
    }

    @Test("The only server reports its data after it has lost its ledger and the cluster option")
    func onlyServerWithoutLedger() {
        let deployment = Deployment(
            seed: 9_600_061, token: .manualInit, machines: [Machine(0)],
            events: [
                .init(.damagedFiles, 0, 103, overlaps: true),
                .init(.dropClusterOption, 0, overlaps: true),
            ])
        expectPasses(deployment)
    }

    @Test("A metered node finds a UDP path to its relay before it closes the stream to it")
    func streamToRelayClosesLast() {
        let deployment = Deployment(
            seed: 9_800_059, token: .meshOnly,
            sites: [
                Site(nat: nil, latency: 28, loss: 2), Site(nat: .doubleNAT, latency: 13),
                Site(nat: .addressRestricted, latency: 26, loss: 7),
                Site(nat: .portRestricted, latency: 38, loss: 10),
                Site(nat: .symmetric, latency: 10, loss: 10),
            ],
            machines: [
                Machine(0, role: .agent, [.ephemeral, .hub]),
                Machine(1, site: 1, role: .server, [.metered], pings: 4),
                Machine(2, site: 2, role: .agent), Machine(3, site: 3, role: .agent),
                Machine(4, site: 4, role: .agent), Machine(5, role: .agent),
                Machine(7, site: 1, role: .server, [.late]),
            ],
            options: [
                .addressChanges, .crashes, .diskLoss, .noMulticast, .openRouters, .partitions,
                .wrongClocks,
            ])
        expectPasses(deployment)
    }

    @Test("A machine outside the cluster advises a rebuild after the last server is lost")
    func onlyOutsiderRemains() {
        let deployment = Deployment(
            seed: 9_900_079, token: .edgevpn,
            machines: [Machine(0, role: .none), Machine(1), Machine(2, role: .none)],
            events: [.init(.clusterRemove, 1)])
        expectPasses(deployment)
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

    @Test("A guest gets the address of a forgotten installation if the range is full")
    func guestInFullRange() {
        let deployment = Deployment(
            seed: 9_400_325, token: .meshOnly, machines: (0..<12).map { Machine($0) },
            options: [.smallAddressRange], events: [.init(.reinstall, 6), .init(.addGuest, 6)])
        expectPasses(deployment, through: .reachability)
    }
}
