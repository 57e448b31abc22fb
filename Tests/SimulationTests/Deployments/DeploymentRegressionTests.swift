import MeshBase
import Prerequisites
import Simulator
import Testing

@Suite("Faults that generated deployments have found", .needsReleaseBuild)
struct DeploymentRegressionTests {
    private typealias Machine = Deployment.Machine
    private typealias Site = Deployment.Site

    /// Two hubs, and two sites that reach each other only through a hub. The first hub is closer.
    private func relayed(
        seed: UInt64, loss: Int = 0, blocksUDP: Bool = false, _ events: [DeploymentEvent]
    ) -> Deployment {
        let site = Site(nat: .symmetric, latency: 30, loss: loss, blocksUDP: blocksUDP)
        let machines = (2..<8).map { Machine($0, site: 2 + $0 % 2, pings: $0 ^ 1) }
        return Deployment(
            seed: seed, token: .meshOnly,
            sites: [Site(nat: nil), Site(nat: nil, latency: 20), site, site],
            machines: [Machine(0, [.hub]), Machine(1, site: 1, [.hub])] + machines, events: events)
    }

    @Test(
        "Three servers bootstrap among agents, although they are no neighbors",
        arguments: UInt64(1)...4)
    func serversBootstrapAmongAgents(seed: UInt64) {
        let machines = (0..<20).map { Machine($0, role: $0 < 17 ? .agent : .server) }
        expectPasses(Deployment(seed: seed, token: .counted, machines: machines), through: .boot)
    }

    @Test("Open connections survive a restart and an outage of their client")
    func openConnections() {
        let machines = [
            Machine(0, [.hub, .subnetRouter]), Machine(1, [.hub, .subnetRouter]),
            Machine(2, site: 1, role: .none, [.acceptsRoutes]),
        ]
        let events: [DeploymentEvent] = [
            .init(.restart, 2, seconds: 2), .init(.isolation, 2, seconds: 5),
        ]
        let sites = [Site(nat: nil), Site(nat: .portRestricted)]
        expectPasses(
            Deployment(seed: 1, token: .meshOnly, sites: sites, machines: machines, events: events),
            through: .events)
    }

    @Test("Relayed traffic fails over at once when its relay is revoked")
    func revokedRelay() { expectPasses(.revokedRelay, through: .events) }

    @Test("A hub whose sponsor is behind a NAT joins with a new invitation")
    func invitedHub() { expectPasses(.invitedHub, through: .boot) }

    @Test("A machine without UDP uses the stream that it opened before it was admitted")
    func admissionWithoutUDP() { expectPasses(.admissionWithoutUDP, through: .events) }

    @Test("A reinstalled server gets its static address once its predecessor is removed")
    func reinstallWithStaticAddress() {
        expectPasses(.reinstallWithStaticAddress, through: .events)
    }

    @Test("Relayed traffic survives brief losses while hole punching runs")
    func briefLosses() {
        let losses = Array(repeating: DeploymentEvent(.oneWayCut, 2, 0, seconds: 1), count: 5)
        var deployment = relayed(seed: 1, losses)
        deployment.machines.remove(at: 1)
        expectPasses(deployment, through: .events)
    }

    @Test(
        "Relayed traffic fails over when a relay dies or cannot be reached",
        arguments: [false, true])
    func relayFailover(blocksUDP: Bool) {
        let events: [DeploymentEvent] = [
            .init(.oneWayCut, 2, 0, seconds: 25), .init(.isolation, 2, seconds: 8),
            .init(.powerCut, 1, seconds: 25), .init(.natForgets, 3),
        ]
        expectPasses(relayed(seed: 1, blocksUDP: blocksUDP, events), through: .events)
    }

    @Test("The machines that a sponsor has let in stay members when it is withdrawn")
    func withdrawnSponsor() {
        let machines = [Machine(0), Machine(1), Machine(2, [.invited], pings: 0)]
        expectPasses(
            Deployment(seed: 1, token: .meshOnly, machines: machines, events: [.init(.withdraw, 1)])
        )
    }

    @Test("A machine without UDP returns to its configured peer after an outage")
    func streamsReturn() {
        let sites = [Site(nat: nil), Site(nat: .portRestricted, blocksUDP: true), Site(nat: nil)]
        let machines = [
            Machine(0, [.hub], pings: 1), Machine(1, site: 1), Machine(2, site: 2),
            Machine(3, site: 2),
        ]
        let events: [DeploymentEvent] = [
            .init(.cut, 1, 0, seconds: 40), .init(.cut, 2, 0, seconds: 25),
        ]
        expectPasses(
            Deployment(seed: 1, token: .meshOnly, sites: sites, machines: machines, events: events),
            through: .events)
    }

    @Test("Machines use TCP to a configured peer that drops UDP, although UDP works between them")
    func onlyTheHubDropsUDP() throws {
        let sites = [Site(nat: nil), Site(nat: .fullCone), Site(nat: .fullCone)]
        let machines = [Machine(0, [.hub]), Machine(1, site: 1, pings: 2), Machine(2, site: 2)]
        let world = DeploymentRun(
            Deployment(seed: 1, token: .meshOnly, sites: sites, machines: machines),
            through: .events
        ).simulation
        world.run(until: world.now + .seconds(20))
        try #require(world.network.openStreams == 0)
        world.network.dropUDP(of: [0])
        #expect(world.run(until: world.now + .seconds(40)) { $0.network.openStreams > 0 })
    }

    @Test("Two new machines that restart with the same address still resolve the conflict")
    func restartDuringProbation() { expectPasses(.restartDuringProbation, through: .boot) }

    @Test("A node without UDP connects to a second relay that starts late")
    func lateRelay() { expectPasses(.lateRelay, through: .events) }

    @Test("A metered node learns the states of members that it admits late")
    func lateMembers() { expectPasses(.lateMembers, through: .boot) }

    @Test("A metered node without UDP uses its idle streams to reach a new peer")
    func idleStreams() { expectPasses(.idleStreams) }

    @Test("A node reopens a stream that closed before its opening was reported")
    func streamClosesEarly() { expectPasses(.streamClosesEarly, through: .boot) }

    @Test("The packet threads learn every new address of a relay")
    func relayAddressIsPublished() { expectPasses(.relayAddressIsPublished, through: .boot) }

    @Test("A metered node keeps the path to the relay that carries its traffic")
    func relayPathStaysAlive() { expectPasses(.relayPathStaysAlive, through: .calm) }

    @Test("A relay keeps an extra socket open while only the metered peer probes it")
    func probedSocketStaysOpen() { expectPasses(.probedSocketStaysOpen, through: .calm) }

    @Test("A metered node learns that an ephemeral node that it has forgotten is back")
    func ephemeralNodeReturns() { expectPasses(.ephemeralNodeReturns, through: .boot) }

    @Test("A metered node without UDP reopens its streams to the configured peers")
    func meteredStreamsReturnToHubs() { expectPasses(.meteredStreamsReturnToHubs) }

    @Test("An agent that is being promoted is not reported as failing")
    func promotionAfterFaults() { expectPasses(.promotionAfterFaults, through: .calm) }

    /// Any change of timing changes which seeds lose their quorum, so this takes the first that does.
    @Test("A restore recovers a cluster that lost its quorum while it formed")
    func restoreDuringBoot() {
        let restoring = (UInt64(99)...400).first { seed in
            let run = DeploymentRun(.underBootFaults(seed: seed), through: .boot) {
                $0.startsWithStoredKeys = true
            }
            #expect(run.failure == nil, "\(run.report)")
            return run.remedies.contains { $0.loss != nil }
        }
        #expect(restoring != nil)
    }

    @Test("Ordinary packet loss does not move traffic between relays")
    func relaysAreStable() {
        expectPasses(relayed(seed: 1, loss: 15, []), through: .calm)
    }

    @Test("A site with public addresses and blocked UDP falls back to TCP, although its LAN works")
    func publicSiteWithoutUDP() {
        expectPasses(
            Deployment(
                seed: 1, token: .counted,
                sites: [Site(nat: nil), Site(nat: .firewall, blocksUDP: true)],
                machines: [Machine(0, [.hub]), Machine(1, site: 1), Machine(2, site: 1)]))
    }

    @Test(
        "A machine outside the cluster reports no problem about an agent that is gone",
        arguments: [DeploymentEvent.Kind.clusterLeave, .revoke, .forget])
    func departedAgent(kind: DeploymentEvent.Kind) {
        let machines = [Machine(0, role: .none), Machine(1), Machine(2), Machine(3, role: .agent)]
        expectPasses(
            Deployment(seed: 1, token: .counted, machines: machines, events: [.init(kind, 3)]))
    }

    @Test("A metered node publishes its new home relay when the previous one stops relaying")
    func homeRelayChanges() {
        let machines = [
            Machine(0, pings: 3), Machine(1, pings: 3), Machine(2, pings: 3),
            Machine(3, [.metered]),
        ]
        let events = (0..<3).flatMap { relay -> [DeploymentEvent] in
            [
                .init(.setMetered, relay), .init(.slowCPU, relay, seconds: 40),
                .init(.setMetered, relay),
            ]
        }
        expectPasses(Deployment(seed: 1, token: .meshOnly, machines: machines, events: events))
    }

    @Test("A machine whose contested address is withheld from the datastore settles")
    func contestedAddress() {
        let events: [DeploymentEvent] = [
            .init(.reinstallInTurn, 1), .init(.setAddress, 0), .init(.oneWayCut, 1, 0, seconds: 2),
            .init(.reinstallInTurn, 0),
        ]
        expectPasses(
            Deployment(
                seed: 270, token: .founder,
                sites: [Site(nat: nil, latency: 21), Site(nat: .fullCone, latency: 21)],
                machines: [Machine(0, [.hub], pings: 1), Machine(1, site: 1, pings: 0)],
                options: [.birthdayPunching, .openRouters, .sameSubnets, .wrongClocks],
                access: AccessMatrix(bits: 7_109), events: events))
    }

    @Test("An agent that has been gone since before a power cut does not block a promotion")
    func promotionAfterPowerCut() {
        let machines = [
            Machine(0, [.exitNode, .hub, .late, .noRelay], pings: 5),
            Machine(1, [.exitNode], pings: 2),
            Machine(2, pings: 3), Machine(3, [.late, .noRelay], pings: 5),
            Machine(4, [.exitNode], pings: 2), Machine(5, [.late], pings: 2),
        ]
        let events: [DeploymentEvent] = [
            .init(.destroy, 0), .init(.clusterRemove, 1), .init(.hostileRoute, 2),
            .init(.sitePowerCut, 3, seconds: 40),
        ]
        expectPasses(
            Deployment(
                seed: 250, token: .threeNodes, sites: [Site(nat: .portRestricted, latency: 45)],
                machines: machines, options: [.noMulticast, .openRouters],
                access: AccessMatrix(bits: 24_976), events: events))
    }

    @Test("A member can take over the address of a revoked machine")
    func revokedAddress() {
        let machines = [
            Machine(0, role: .none), Machine(2, site: 1), Machine(3, site: 1),
            Machine(4, site: 1, pings: 2),
        ]
        expectPasses(
            Deployment(
                seed: 126, token: .counted,
                sites: [Site(nat: nil, latency: 16), Site(nat: .symmetric)],
                machines: machines, options: [.smallAddressRange],
                events: [.init(.withdraw, 2), .init(.reinstallInTurn, 0)]))
    }

    @Test("A reinstalled machine does not take the address of a running one on a new member")
    func guessedAddress() {
        let machines = [
            Machine(0, [.hub, .usesExit], pings: 4),
            Machine(1, site: 1, [.acceptsRoutes], pings: 6),
            Machine(2, site: 2, [.exitNode, .subnetRouter], pings: 3),
            Machine(3, [.exitNode], pings: 2),
            Machine(4, site: 2, [.acceptsRoutes, .invited], pings: 3),
            Machine(5, site: 1, [.invited, .subnetRouter], pings: 4), Machine(6, site: 1, pings: 4),
            Machine(7, site: 2, [.exitNode], pings: 4),
        ]
        let sites = [
            Site(nat: nil, latency: 10, loss: 2),
            Site(nat: .portRestricted, latency: 36, loss: 14, blocksUDP: true),
            Site(nat: nil, latency: 11, loss: 10, blocksUDP: true),
        ]
        let events: [DeploymentEvent] = [
            .init(.oneWayCut, 4, 0, seconds: 8), .init(.cut, 5, 0, seconds: 1),
            .init(.restart, 2, seconds: 2), .init(.reinstallInTurn, 2),
        ]
        expectPasses(
            Deployment(
                seed: 998, token: .counted, sites: sites, machines: machines,
                options: [.noMulticast, .smallAddressRange, .wrongClocks],
                access: AccessMatrix(bits: 11_994), events: events), through: .events)
    }

    @Test(
        "A machine reconnects after it lost its handshake timestamp and its clock went back",
        arguments: UInt64(1)...4)
    func lostTimestamp(seed: UInt64) {
        // From ten machines on, a member that is no neighbor starts no handshake of its own.
        let machines = (0..<12).map { Machine($0, pings: $0 == 0 ? 7 : nil) }
        let events = Array(repeating: DeploymentEvent(.damagedFiles, 0, 127), count: 3)
        expectPasses(
            Deployment(
                seed: seed, token: .meshOnly, machines: machines, options: [.wrongClocks],
                events: events))
    }

    @Test("A server that loses its ledger keeps an address that was not its first choice")
    func lostLedger() throws {
        // Nine machines in a range of 13 addresses collide.
        let machines = (0..<9).map { Machine($0, role: $0 < 5 ? .auto : .none) }
        let deployment = Deployment(
            seed: 1, token: .counted, machines: machines, options: [.smallAddressRange],
            events: (0..<5).map { DeploymentEvent(.damagedFiles, $0, 127) })
        let before = DeploymentRun(deployment, through: .boot).simulation
        let moved = (0..<5).filter { index in
            before.trace.contains { $0.contains("n\(index): this machine's address is") }
        }
        try #require(!moved.isEmpty)
        let run = DeploymentRun(deployment, through: .events)
        #expect(run.failure == nil, "\(run.report)")
        for index in moved {
            #expect(run.simulation.node(of: index)?.ipv4 == before.node(of: index)?.ipv4)
        }
    }

    @Test("A revocation of which every copy is lost is repeated after the rebuild")
    func lostRevocation() {
        let machines = [Machine(0, role: .server), Machine(1, role: .server)]
        let events: [DeploymentEvent] = [.init(.revoke, 1), .init(.reinstallServers, 0)]
        expectPasses(Deployment(seed: 47, token: .founder, machines: machines, events: events))
    }

    @Test(
        "A cluster with invited machines outlasts bad disks and a checkpoint",
        arguments: [
            DeploymentEvent(.history, 3), .init(.failingDisk, 1),
            .init(.readOnlyDisk, 1, seconds: 40),
            .init(.damagedFiles, 1, 127),
        ])
    func storageFaults(event: DeploymentEvent) {
        let machines = [
            Machine(0, pings: 3), Machine(1), Machine(2), Machine(3, [.invited], pings: 1),
        ]
        expectPasses(
            Deployment(
                seed: 1, token: .counted, machines: machines, access: AccessMatrix(bits: 0x7FFF),
                events: [event]))
    }

    @Test("A machine behind a Linux router reconnects after its LAN address has changed")
    func formerAddressHoldsPort() {
        let deployment = Deployment(
            seed: 9_100_140, token: .meshOnly,
            sites: [.init(nat: .doubleNAT, latency: 15), .init(nat: .symmetric, latency: 21)],
            machines: [Machine(0, pings: 1), Machine(1, site: 1, pings: 0)],
            options: [.noMulticast, .openRouters, .publicDHT], events: [.init(.newAddress, 0)])
        expectPasses(deployment, through: .events)
    }

    @Test("A reinstalled server does not join with the address of a member that it has not met yet")
    func guessOfUnmetMembersAddress() {
        let sites = [
            Site(nat: nil, latency: 11), Site(nat: nil, latency: 16),
            Site(nat: .symmetric, latency: 9), Site(nat: .symmetric, latency: 38),
        ]
        let machines = [
            Machine(0, role: .server, [.hub, .late, .otherPolicy], pings: 2),
            Machine(1, site: 1, role: .server, [.branchRouter, .hub, .otherPolicy], pings: 2),
            Machine(
                2, site: 2, role: .server, [.acceptsRoutes, .branchRouter, .subnetRouter], pings: 1),
            Machine(3, site: 3, role: .none, [.acceptsRoutes], pings: 2),
        ]
        let deployment = Deployment(
            seed: 9_100_354, token: .kairos, sites: sites, machines: machines,
            options: [.birthdayPunching, .noMulticast, .sameSubnets, .smallAddressRange],
            events: [
                .init(.serversReturn, 0, 15), .init(.clusterRestore, 3), .init(.reinstallInTurn, 3),
            ])
        expectPasses(deployment, through: .events)
    }
}
