import ClusterModel
import Prerequisites
import Simulator
import Testing

@Suite("Other failures that generated deployments have found", .needsReleaseBuild)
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

    @Test("A machine outside the cluster advises a rebuild after the last server is lost")
    func onlyOutsiderRemains() {
        let deployment = Deployment(
            seed: 9_900_079, token: .edgevpn,
            machines: [Machine(0, role: .none), Machine(1), Machine(2, role: .none)],
            events: [.init(.clusterRemove, 1)])
        expectPasses(deployment)
    }

    @Test("A guest gets the address of a forgotten installation if the range is full")
    func guestInFullRange() {
        let deployment = Deployment(
            seed: 9_400_325, token: .meshOnly, machines: (0..<12).map { Machine($0) },
            options: [.smallAddressRange], events: [.init(.reinstall, 6), .init(.addGuest, 6)])
        expectPasses(deployment, through: .reachability)
    }

    @Test("A revoked server gives up its data although the remaining servers have lost theirs")
    func revokedBeforeDiskLoss() {
        let deployment = Deployment(
            seed: 10_200_180, token: .founder,
            sites: [
                Site(nat: .firewall, latency: 12, loss: 3), Site(nat: .firewall, latency: 10),
                Site(nat: .symmetric, latency: 15, loss: 11), Site(nat: .doubleNAT, latency: 47),
            ],
            machines: [
                Machine(0, [.invited]), Machine(1, site: 1, [.metered]),
                Machine(2, site: 2, role: .agent), Machine(3, site: 3, role: .none),
                Machine(4, site: 2),
            ],
            options: [.addressChanges, .crashes, .noMulticast, .partitions, .publicDHT],
            events: [
                .init(.powerCut, 2, seconds: 25), .init(.revoke, 1), .init(.newAddress, 2),
                .init(.reinstallServers, 0),
            ])
        expectPasses(deployment, through: .events)
    }

    @Test("A spare that is wiped after a drill counts as working again")
    func wipedSpare() {
        let deployment = Deployment(
            seed: 10_400_240, token: .namedVoters, sites: [Site(nat: .portRestricted, latency: 12)],
            machines: [
                Machine(0, role: .agent), Machine(1, role: .agent), Machine(3, role: .server),
                Machine(8),
            ], events: [.init(.revoke, 1), .init(.abandonedDrill, 8, 10)])
        expectPasses(deployment, through: .reachability)
    }

    @Test("A machine that the operator has told to rejoin counts as a cluster machine again")
    func rebuildAfterRejoining() {
        let deployment = Deployment(
            seed: 10_700_261, token: .edgevpn, sites: [Site(nat: .portRestricted, latency: 47)],
            machines: [Machine(0, [.growthToken]), Machine(1)],
            events: [.init(.clusterLeave, 0), .init(.clusterRemove, 1), .init(.clusterMove, 0)])
        expectPasses(deployment, through: .events)
    }
}
