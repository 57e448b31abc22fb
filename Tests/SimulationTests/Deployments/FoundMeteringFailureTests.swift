import ClusterModel
import Prerequisites
import Simulator
import Testing

@Suite("Failures on metered uplinks that generated deployments have found", .needsReleaseBuild)
struct FoundMeteringFailureTests {
    private typealias Machine = Deployment.Machine
    private typealias Site = Deployment.Site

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

    @Test("A metered machine without UDP retries UDP within its budget")
    func meteredWithoutUDP() {
        let deployment = Deployment(
            seed: 10_400_045, token: .meshOnly,
            sites: [
                Site(nat: nil, latency: 29),
                Site(nat: .addressRestricted, latency: 25, blocksUDP: true),
                Site(nat: .symmetric, latency: 47),
            ],
            machines: [
                Machine(0, [.hub]), Machine(1, site: 1, [.metered]), Machine(2, site: 2),
            ])
        expectPasses(deployment, through: .idle)
    }
}
