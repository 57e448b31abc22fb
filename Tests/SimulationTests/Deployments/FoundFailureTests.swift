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

    @Test("A member accepts the name that a pending machine gave to a reinstalled one")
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
}
