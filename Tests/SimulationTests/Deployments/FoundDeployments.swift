import ClusterModel
import Simulator

/// Deployments in which the generator has found faults. The seed determines only keys and timing.
extension Deployment {
    static let restartDuringProbation = Deployment(
        seed: 3_484, token: .meshOnly,
        sites: [Site(nat: .portRestricted, latency: 5, loss: 10)],
        machines: [
            Machine(0, role: .none, [.noRelay], pings: 4), Machine(1, pings: 3),
            Machine(2, role: .none, [.acceptsRoutes], pings: 0),
            Machine(3, [.subnetRouter], pings: 4), Machine(4, role: .none, pings: 2),
            Machine(5, pings: 3),
        ],
        options: [
            .crashes, .datastoreErrors, .diskLoss, .heavyLoss, .partitions, .reordering,
            .sameSubnets, .smallAddressRange,
        ])

    static let lateRelay = Deployment(
        seed: 1_310, token: .threeNodes,
        sites: [
            Site(nat: nil, latency: 36), Site(nat: nil, latency: 20),
            Site(nat: .portRestricted, latency: 42, blocksUDP: true),
            Site(nat: .symmetricSequential, latency: 13, blocksUDP: true),
        ],
        machines: [
            Machine(0, [.hub, .usesExit], pings: 3),
            Machine(1, site: 1, role: .none, [.hub, .usesExit], pings: 3),
            Machine(2, site: 2, [.exitNode], pings: 1), Machine(3, site: 3, [.usesExit], pings: 2),
        ],
        options: [.staggeredStart],
        events: [
            .init(.revoke, 3), .init(.sitePowerCut, 1, seconds: 25), .init(.cut, 0, 1, seconds: 25),
        ])

    static let lateMembers = Deployment(
        seed: 1_425, token: .meshOnly,
        sites: [
            Site(nat: nil, latency: 36), Site(nat: nil, latency: 14),
            Site(nat: .firewall, latency: 35), Site(nat: .portRestricted, latency: 30),
        ],
        machines: [
            Machine(0, role: .agent, [.hub, .usesExit]),
            Machine(1, site: 1, role: .agent, [.hub, .usesExit]), Machine(2, site: 2, role: .agent),
            Machine(3, site: 3, role: .agent, [.acceptsRoutes]),
            Machine(4, site: 2, role: .agent, [.late, .usesExit]),
            Machine(5, site: 2, role: .agent, pings: 9), Machine(6, role: .agent, [.metered]),
            Machine(7, site: 2, role: .server, [.late], pings: 17),
            Machine(8, site: 3, role: .agent), Machine(9, site: 2, role: .agent),
            Machine(10, site: 2, role: .agent, [.exitNode]),
            Machine(11, site: 3, role: .agent, [.exitNode, .metered], pings: 19),
            Machine(12, site: 2, role: .agent, [.usesExit]), Machine(13, role: .agent),
            Machine(14, site: 1, role: .agent), Machine(15, site: 2, role: .agent, [.metered]),
            Machine(16, site: 2, role: .agent, [.late]), Machine(17, role: .agent),
            Machine(18, site: 2, role: .agent, [.metered], pings: 26),
            Machine(19, site: 3, role: .agent, [.usesExit]),
            Machine(20, site: 3, role: .agent, [.usesExit], pings: 34),
            Machine(21, site: 1, role: .agent, [.usesExit], pings: 31),
            Machine(22, site: 3, role: .agent, [.exitNode]),
            Machine(23, site: 2, role: .server, [.late, .metered, .usesExit]),
            Machine(24, site: 1, role: .agent, [.usesExit]),
            Machine(25, site: 1, role: .agent, [.usesExit]),
            Machine(26, site: 3, role: .agent, [.late]), Machine(27, site: 1, role: .agent),
            Machine(28, site: 2, role: .agent, [.exitNode], pings: 19), Machine(29, role: .agent),
            Machine(30, site: 1, role: .agent), Machine(31, site: 2, role: .agent, [.usesExit]),
            Machine(32, role: .agent, [.acceptsRoutes]),
            Machine(33, site: 2, role: .server, [.exitNode, .metered], pings: 10),
            Machine(34, site: 2, role: .agent),
            Machine(35, site: 3, role: .agent, [.acceptsRoutes, .exitNode]),
        ],
        options: [.noMulticast, .openRouters, .sameSubnets])

    static let idleStreams = Deployment(
        seed: 2_725, token: .meshOnly,
        sites: [
            Site(nat: nil, latency: 9), Site(nat: nil, latency: 16),
            Site(nat: .fullCone, latency: 42, blocksUDP: true),
            Site(nat: nil, latency: 11, blocksUDP: true),
        ],
        machines: [
            Machine(0, [.hub], pings: 6), Machine(1, site: 1, [.acceptsRoutes, .hub], pings: 2),
            Machine(2, site: 2, role: .agent, pings: 6), Machine(3, site: 3),
            Machine(4, site: 3, pings: 9),
            Machine(5, site: 3, [.acceptsRoutes, .metered], pings: 3), Machine(6, site: 3),
            Machine(7, site: 2, [.acceptsRoutes, .late, .metered]),
            Machine(8, site: 3, [.acceptsRoutes, .late], pings: 4),
            Machine(9, site: 3, role: .agent, pings: 6),
            Machine(10, site: 2, role: .agent, [.late]),
            Machine(11, site: 2, role: .agent, pings: 6),
        ],
        options: [.dht, .noMulticast], access: AccessMatrix(bits: 15281),
        events: [
            .init(.restart, 0, seconds: 40), .init(.restart, 1, seconds: 1),
            .init(.powerCut, 8, seconds: 40), .init(.setHostname, 7), .init(.withdraw, 8),
        ])

    static let streamClosesEarly = Deployment(
        seed: 701, token: .namedVoters,
        sites: [
            Site(nat: nil, latency: 47, loss: 6),
            Site(nat: .symmetricSequential, latency: 33, loss: 7),
            Site(nat: .symmetricSequential, latency: 34, loss: 8, blocksUDP: true),
            Site(nat: .firewall, latency: 44, loss: 15),
        ],
        machines: [
            Machine(0, role: .agent, [.hub], pings: 2), Machine(1, site: 1, role: .agent),
            Machine(2, site: 2, pings: 3), Machine(3, site: 3, pings: 7),
            Machine(4, site: 1, [.acceptsRoutes]),
            Machine(5, site: 1, role: .none, [.acceptsRoutes, .growthToken], pings: 7),
            Machine(6, site: 2, role: .agent),
            Machine(7, site: 3, role: .none, [.ephemeral, .invited, .subnetRouter], pings: 8),
            Machine(8, site: 2, pings: 2),
            Machine(9, site: 1, role: .none, [.acceptsRoutes, .ephemeral, .growthToken], pings: 1),
            Machine(10, site: 2, [.growthToken], pings: 2),
        ],
        options: [.crashes, .openRouters, .partitions, .reordering],
        events: [
            .init(.secondUplink, 10), .init(.secondUplink, 9), .init(.setRelay, 9),
            .init(.secondUplink, 1),
        ])

    static let relayAddressIsPublished = Deployment(
        seed: 992, token: .founder,
        sites: [Site(nat: nil, latency: 43, loss: 7), Site(nat: .symmetric, latency: 31, loss: 6)],
        machines: [
            Machine(0, [.exitNode, .hub], pings: 2), Machine(1, site: 1, [.exitNode], pings: 3),
            Machine(2, site: 1, pings: 3), Machine(3, site: 1, [.usesExit], pings: 1),
        ],
        options: [.addressChanges, .datastoreErrors, .heavyLoss, .reordering])

    static let relayPathStaysAlive = Deployment(
        seed: 1_318, token: .meshOnly,
        sites: [
            Site(nat: nil, latency: 30, loss: 11), Site(nat: nil, latency: 8, loss: 9),
            Site(nat: .doubleNAT, latency: 48, loss: 6),
            Site(nat: .symmetricSequential, latency: 28, loss: 7),
        ],
        machines: [
            Machine(0, role: .none, [.hub], pings: 4),
            Machine(1, site: 1, role: .agent, [.hub], pings: 3),
            Machine(2, site: 2, [.usesExit], pings: 13),
            Machine(3, site: 3, [.exitNode, .invited]), Machine(4, site: 2, pings: 7),
            Machine(5, site: 2, [.exitNode, .metered]), Machine(6, pings: 12),
            Machine(7, [.exitNode]), Machine(8, site: 1, role: .none),
            Machine(9, site: 2, role: .none, [.usesExit], pings: 7),
            Machine(10, site: 3, role: .none, [.usesExit]),
            Machine(11, site: 2, role: .agent, [.metered, .usesExit], pings: 13),
            Machine(12, site: 2, role: .none, [.exitNode, .invited, .metered], pings: 10),
            Machine(13, site: 2, role: .none),
        ],
        options: [.birthdayPunching, .openRouters], access: AccessMatrix(bits: 28346),
        events: [
            .init(.cut, 11, 0, seconds: 25), .init(.slowCPU, 12, seconds: 40),
            .init(.sitePowerCut, 10, seconds: 2), .init(.cut, 5, 1, seconds: 25),
        ])

    static let probedSocketStaysOpen = Deployment(
        seed: 4_380, token: .meshOnly,
        sites: [
            Site(nat: nil, latency: 10), Site(nat: .portRestricted, latency: 31),
            Site(nat: .symmetricSequential, latency: 6),
        ],
        machines: [
            Machine(0, role: .agent, [.hub], pings: 4),
            Machine(1, site: 1, role: .none, [.acceptsRoutes], pings: 4),
            Machine(2, site: 2, role: .none, [.acceptsRoutes], pings: 10),
            Machine(3, site: 2, [.ephemeral, .metered]),
            Machine(4, site: 2, role: .none, [.metered]),
            Machine(5, site: 1, role: .none, pings: 7),
            Machine(6, site: 1, role: .agent, [.late, .metered], pings: 10),
            Machine(7, site: 1, role: .agent, [.noRelay, .subnetRouter]),
            Machine(8, site: 2, [.metered, .subnetRouter], pings: 1),
            Machine(9, site: 2, role: .none, [.noRelay, .subnetRouter]),
            Machine(10, site: 1, [.ephemeral, .metered], pings: 11),
            Machine(11, site: 2, role: .none, [.late], pings: 3),
            Machine(12, site: 2, role: .agent),
        ],
        options: [.birthdayPunching, .datastoreErrors, .reordering, .sameSubnets, .staggeredStart],
        events: [
            .init(.oneWayCut, 2, 1, seconds: 1), .init(.withdraw, 2),
            .init(.accessApply, 11, 14481),
        ])

    static let ephemeralNodeReturns = Deployment(
        seed: 4_072, token: .meshOnly,
        sites: [
            Site(nat: nil, latency: 36), Site(nat: .fullCone, latency: 24, blocksUDP: true),
            Site(nat: .symmetricSequential, latency: 15, blocksUDP: true),
        ],
        machines: [
            Machine(0, role: .none, [.hub], pings: 6), Machine(1, site: 1, [.metered], pings: 4),
            Machine(2, site: 2), Machine(3, site: 2, [.ephemeral], pings: 4),
            Machine(4, site: 2, pings: 13), Machine(5, site: 2, role: .none, pings: 8),
            Machine(6, site: 2, role: .none), Machine(7, site: 1, role: .none, [.metered]),
            Machine(8, site: 2, [.metered], pings: 6), Machine(9, site: 2, role: .none),
            Machine(10, site: 1, role: .none, [.ephemeral], pings: 7), Machine(11, role: .none),
            Machine(12, role: .none, [.metered]), Machine(13, site: 2, pings: 8),
            Machine(14, site: 2, role: .none), Machine(15, site: 1, [.metered]),
        ],
        options: [.addressChanges, .crashes, .partitions, .reordering, .staggeredStart])

    static let meteredStreamsReturnToHubs = Deployment(
        seed: 4_065, token: .edgevpn,
        sites: [
            Site(nat: nil, latency: 26), Site(nat: nil, latency: 6),
            Site(nat: .symmetric, latency: 7),
            Site(nat: .symmetricSequential, latency: 25, blocksUDP: true),
            Site(nat: .addressRestricted, latency: 2, blocksUDP: true),
        ],
        machines: [
            Machine(0, [.hub]), Machine(1, site: 1, [.growthToken, .hub], pings: 3),
            Machine(2, site: 2, [.exitNode]), Machine(3, site: 3, [.growthToken], pings: 5),
            Machine(4, site: 4, [.metered], pings: 10), Machine(5, [.usesExit], pings: 3),
            Machine(6, site: 4, pings: 9), Machine(7, site: 1, [.metered, .usesExit], pings: 9),
            Machine(8, site: 2, pings: 10),
            Machine(9, site: 3, [.growthToken, .metered, .usesExit]),
            Machine(10, [.growthToken, .usesExit]), Machine(11, site: 1),
            Machine(12, site: 1, [.exitNode], pings: 5),
        ],
        options: [.addressChanges, .crashes, .datastoreErrors, .heavyLoss],
        events: [.init(.secondUplink, 9), .init(.secondUplink, 6)])

    static let revokedRelay = Deployment(
        seed: 930_376, token: .counted,
        sites: [
            Site(nat: nil, latency: 28), Site(nat: nil, latency: 18),
            Site(nat: .symmetricSequential, latency: 1), Site(nat: .portRestricted, latency: 24),
        ],
        machines: [
            Machine(0, [.hub, .late], pings: 11), Machine(1, site: 1, role: .agent, [.hub]),
            Machine(2, site: 2, pings: 11), Machine(3, site: 3), Machine(4, site: 3, role: .agent),
            Machine(5, site: 3), Machine(6, site: 3, pings: 14), Machine(7, site: 2, role: .agent),
            Machine(8, site: 2, pings: 13), Machine(9, site: 3, role: .agent, pings: 15),
            Machine(10, site: 2, [.late]), Machine(11, site: 3), Machine(12, site: 2, pings: 4),
            Machine(13, site: 3, role: .agent, pings: 12), Machine(14, site: 3, pings: 8),
            Machine(15, site: 3, [.late]),
        ],
        options: [.sameSubnets],
        events: [.init(.withdraw, 1, 1), .init(.clusterRestore, 2)])

    static let invitedHub = Deployment(
        seed: 930_667, token: .meshOnly,
        sites: [
            Site(nat: nil, latency: 29), Site(nat: .addressRestricted, latency: 25),
            Site(nat: .addressRestricted, latency: 14), Site(nat: .symmetric, latency: 40),
            Site(nat: .addressRestricted, latency: 23),
        ],
        machines: [
            Machine(0, [.branchRouter, .hub, .invited, .late], pings: 5),
            Machine(1, site: 1, [.acceptsRoutes], pings: 5),
            Machine(2, site: 2, role: .agent, [.acceptsRoutes, .branchRouter, .invited], pings: 6),
            Machine(3, site: 3, role: .agent, pings: 4),
            Machine(4, site: 4, role: .agent, [.acceptsRoutes, .late], pings: 1),
            Machine(5, site: 2, pings: 3), Machine(6, site: 4, [.branchRouter], pings: 4),
            Machine(7, site: 2, [.acceptsRoutes], pings: 2),
        ],
        options: [.birthdayPunching, .noMulticast, .smallAddressRange, .staggeredStart],
        events: [.init(.withdraw, 5)])

    static let admissionWithoutUDP = Deployment(
        seed: 930_741, token: .threeNodes,
        sites: [
            Site(nat: nil, latency: 11),
            Site(nat: .addressRestricted, latency: 11, blocksUDP: true),
            Site(nat: .addressRestricted, latency: 19),
        ],
        machines: [
            Machine(0, role: .agent, [.hub, .invited, .noRelay], pings: 6),
            Machine(1, site: 1, role: .server, [.invited, .noRelay], pings: 5),
            Machine(2, site: 2, role: .agent, [.exitNode, .invited], pings: 7),
            Machine(3, site: 2, role: .none, [.growthToken], pings: 5),
            Machine(
                4, site: 1, role: .server, [.acceptsRoutes, .invited, .subnetRouter], pings: 7),
            Machine(5, site: 2, role: .agent, [.acceptsRoutes], pings: 6),
            Machine(6, site: 1, role: .server, [.noRelay, .usesExit], pings: 1),
            Machine(7, site: 2, role: .none, [.exitNode, .growthToken]),
            Machine(8, site: 2, role: .agent, [.exitNode, .metered], pings: 5),
        ],
        options: [.sameSubnets, .staggeredStart], access: AccessMatrix(bits: 55),
        events: [
            .init(.setHostname, 6, overlaps: true), .init(.clusterLeave, 0),
            .init(.reinstall, 1, overlaps: true), .init(.revoke, 4, 1),
        ])

    static let reinstallWithStaticAddress = Deployment(
        seed: 930_775, token: .counted,
        sites: [
            Site(nat: nil, latency: 28), Site(nat: .fullCone, latency: 20),
            Site(nat: nil, latency: 3),
        ],
        machines: [
            Machine(0, [.hub], pings: 1), Machine(1, site: 1, role: .none, pings: 4),
            Machine(2, site: 2, pings: 4),
            Machine(3, site: 1, role: .none, [.subnetRouter], pings: 6),
            Machine(4, site: 2, role: .none, [.acceptsRoutes], pings: 1),
            Machine(5, site: 2, role: .none, pings: 2), Machine(6, site: 1, pings: 1),
        ],
        options: [
            .addressChanges, .birthdayPunching, .crashes, .diskLoss, .heavyLoss, .reordering,
        ],
        events: [
            .init(.setAddress, 0), .init(.setAddress, 0), .init(.addGuest, 2),
            .init(.copyHostname, 4), .init(.reinstall, 0),
        ])

    static let promotionAfterFaults = Deployment(
        seed: 700_033, token: .namedVoters,
        sites: [
            Site(nat: nil, latency: 30), Site(nat: nil, latency: 39),
            Site(nat: .firewall, latency: 34),
        ],
        machines: [
            Machine(0, [.hub]), Machine(1, site: 1), Machine(4, site: 2), Machine(5, site: 2),
        ],
        events: [
            .init(.clusterLeave, 0), .init(.isolation, 1, seconds: 25),
            .init(.sitePowerCut, 1, seconds: 25), .init(.isolation, 1, seconds: 25),
            .init(.cut, 1, 0, seconds: 40),
        ])
}
