import ClusterModel
import MeshBase
import Prerequisites
import Simulator
import Testing

/// Each run ends with a lease whose fencing number is higher than before the loss.
@Suite("A cluster outlives its machines", .needsReleaseBuild)
struct ReplacementTests {
    private static let tokens: [Deployment.Token] = Deployment.Token.allCases.filter {
        $0 != .meshOnly
    }

    private func run(
        _ roles: [RolePreference], _ token: Deployment.Token, options: Set<Deployment.Option> = [],
        _ events: DeploymentEvent...
    ) -> String {
        let run = DeploymentRun(
            Deployment(
                seed: 1, token: token,
                machines: roles.enumerated().map { Deployment.Machine($0, role: $1) },
                options: options, events: events), through: .events)
        #expect(run.failure == nil, "\(run.report)")
        return run.remedies.map { Remedy($0).text }.joined(separator: "\n")
    }

    @Test("After the loss of all servers, the advice rebuilds the cluster", arguments: tokens)
    func allServers(token: Deployment.Token) {
        let advice = run([.server, .server, .server, .agent], token, .init(.reinstallServers, 0))
        #expect(advice.contains("cluster restore BACKUP"))
    }

    @Test(
        "The advice ends the split brain of reinstalled servers that bootstrap before they meet a survivor",
        arguments: [Deployment.Token.edgevpn, .counted])
    func bootstrapsAgain(token: Deployment.Token) {
        let sites: [Deployment.Site] = [
            .init(nat: nil, latency: 27), .init(nat: nil, latency: 29),
            .init(nat: .portRestricted, latency: 12), .init(nat: .symmetric, latency: 47),
            .init(nat: .doubleNAT, latency: 43),
        ]
        let machines: [Deployment.Machine] = [
            .init(0, [.exitNode, .hub], pings: 5), .init(1, site: 1, pings: 0),
            .init(2, site: 2, role: .none, pings: 5), .init(3, site: 3, role: .none, pings: 0),
            .init(4, site: 4, role: .none, [.usesExit], pings: 3),
            .init(5, site: 2, [.exitNode], pings: 2),
        ]
        let run = DeploymentRun(
            Deployment(
                seed: 278, token: token, sites: sites, machines: machines,
                options: [.noMulticast, .openRouters], events: [.init(.reinstallServers, 1)]),
            through: .events)
        #expect(run.failure == nil, "\(run.report)")
        let advice = run.remedies.map { Remedy($0).text }
        #expect(advice.contains { $0.contains("cluster restore BACKUP") }, "\(advice)")
        #expect(!advice.contains { $0.contains("cluster reset") }, "\(advice)")
    }

    @Test(
        "The advice ends the split brain of servers that are reinstalled with a closed token",
        arguments: [[], [Deployment.Option.noBackup]] as [Set<Deployment.Option>])
    func closedToken(options: Set<Deployment.Option>) {
        let advice = run(
            [.agent, .server, .server, .server, .agent, .agent], .counted, options: options,
            .init(.revoke, 5, 1), .init(.reinstallServers, 0))
        #expect(advice.contains("cluster keep") && !advice.contains("cluster reset"))
    }

    @Test(
        "A drill that is plugged in replaces nothing, and the advice keeps production",
        arguments: tokens, [[], [.wrongClocks]] as [Set<Deployment.Option>])
    func abandonedDrill(token: Deployment.Token, options: Set<Deployment.Option>) {
        let advice = run(
            [.server, .server, .server, .agent], token, options: options, .init(.abandonedDrill, 2))
        #expect(advice.contains("cluster keep") && !advice.contains("cluster restore"))
    }

    @Test("An abandoned drill does not displace a later rebuild", arguments: tokens)
    func rebuildAfterDrill(token: Deployment.Token) {
        let advice = run(
            [.server, .server, .server, .agent], token, .init(.abandonedDrill, 2),
            .init(.reinstallServers, 0))
        #expect(advice.contains("cluster restore BACKUP"))
    }

    @Test("Old servers that boot into a rebuilt mesh cost one command", arguments: tokens)
    func serversReturn(token: Deployment.Token) {
        let advice = run(
            [.server, .server, .server, .auto, .agent], token, .init(.serversReturn, 3))
        #expect(advice.ranges(of: "cluster keep").count == 1, "\(advice)")
    }

    @Test(
        "A drill on a server replaces nothing, also if machines reboot",
        arguments: [[.onServer], [.onServer, .inPlace], [.onServer, .inPlace, .retired]]
            as [DeploymentRun.Drill],
        [[], .withReboots] as [DeploymentRun.Drill])
    func drillOnServer(drill: DeploymentRun.Drill, reboots: DeploymentRun.Drill) {
        let advice = run(
            [.server, .server, .server, .agent], .founder,
            .init(.abandonedDrill, 0, drill.union(reboots).rawValue))
        #expect(advice.contains("cluster keep") && !advice.contains("cluster restore"), "\(advice)")
    }

    @Test(
        "Servers that return after a restore without them end up in the restored history",
        arguments: [[.inPlace], [.inPlace, .withReboots]] as [DeploymentRun.Drill])
    func excludedServersReturn(drill: DeploymentRun.Drill) {
        _ = run(
            [.server, .server, .server, .agent], .founder, .init(.serversReturn, 0, drill.rawValue))
    }

    @Test("A server that is reinstalled without its cluster option returns to the cluster")
    func reinstalledWithoutOption() {
        let advice = run(
            [.auto, .auto, .auto, .none], .threeNodes, options: [.noBackup],
            .init(.dropClusterOption, 1, overlaps: true), .init(.reinstallServers, 0))
        #expect(advice.contains("cluster: etcd"))
    }

    @Test("Every machine can be replaced in turn", arguments: tokens)
    func inTurn(token: Deployment.Token) {
        let advice = run([.server, .server, .server, .agent], token, .init(.reinstallInTurn, 0))
        #expect(!advice.contains("discards"))
    }

    @Test("After the loss of an invitation's sponsor, the advice hands the invitation over")
    func lostSponsor() {
        var machines = (0..<3).map { Deployment.Machine($0, role: .auto) }
        machines[2].traits = [.invited]
        let run = DeploymentRun(
            Deployment(seed: 1, token: .founder, machines: machines, events: [.init(.destroy, 0)]),
            through: .events)
        #expect(run.failure == nil, "\(run.report)")
        #expect(run.remedies.contains { Remedy($0).text.contains("forget") })
    }

    @Test(
        "A vote that a server cannot write grants no lease, and does not block the other voters",
        arguments: [1, 3])
    func failingDisk(servers: Int) {
        #expect(
            run(
                Array(repeating: .server, count: servers) + [.agent], .founder,
                .init(.failingDisk, 0)
            ).isEmpty)
    }

    @Test("With an edgevpn token, the advice frees the addresses of replaced machines")
    func fullAddressRange() {
        let roles: [RolePreference] = [.auto, .auto, .auto] + Array(repeating: .none, count: 9)
        #expect(
            run(
                roles, .edgevpn, options: [.smallAddressRange], .init(.reinstall, 10),
                .init(.reinstall, 11), .init(.reinstall, 9), .init(.reinstall, 8),
                .init(.reinstall, 7)
            ).contains("forget"))
    }

    @Test("A mesh whose last machine is reinstalled works again", arguments: [1, 2])
    func lastMachine(size: Int) {
        var deployment = Deployment(
            seed: 1, token: .counted, machines: (0..<size).map { Deployment.Machine($0) },
            events: (1..<size).map { DeploymentEvent(.destroy, $0) } + [
                .init(.reinstall, 0), .init(.reinstall, 0),
            ])
        deployment.access = AccessMatrix(bits: 27_822)
        let run = DeploymentRun(deployment, through: .events)
        #expect(run.failure == nil, "\(run.report)")
    }

    @Test("A rebuild on a machine that cannot vote keeps the number of servers")
    func serverCount() {
        let machines = (0..<3).map { Deployment.Machine($0, $0 == 0 ? [] : [.growthToken]) }
        let run = DeploymentRun(
            Deployment(seed: 1, token: .counted, machines: machines, events: [.init(.destroy, 0)]),
            through: .events)
        #expect(run.failure == nil, "\(run.report)")
    }

    @Test("Without a backup, the advice appoints the founder of an empty cluster")
    func noBackup() {
        #expect(
            run([.server, .agent], .founder, options: [.noBackup], .init(.reinstall, 0)).contains(
                "--founder"))
    }

    @Test("After a restore without most servers, the advice appoints new lease voters")
    func leaseVoters() {
        let advice = run(
            [.server, .server, .server], .threeNodes, .init(.powerCut, 2, seconds: 40),
            .init(.destroy, 0, overlaps: true), .init(.destroy, 1))
        #expect(advice.contains("cluster appoint"))
    }

    @Test("A server that leaves hands over its lease vote without an operator")
    func leave() {
        #expect(
            run(
                [.auto, .auto], .founder, .init(.clusterLeave, 0), .init(.powerCut, 1, seconds: 25),
                .init(.forget, 0)
            ).isEmpty)
    }

    @Test("A new machine joins after every voter was revoked")
    func allVotersRevoked() {
        _ = run(
            [.server, .auto, .auto, .auto], .manualInit, .init(.withdraw, 0, 1),
            .init(.reinstall, 3))
    }

    @Test("A machine that missed the rebuild without its cluster option is reported")
    func unmanagedData() {
        let advice = run(
            [.server, .agent], .founder, .init(.dropClusterOption, 1, overlaps: true),
            .init(.reinstallServers, 0))
        #expect(advice.contains("cluster: etcd"))
    }
}
