import ClusterModel
import MeshBase
import Prerequisites
import Simulator
import Testing

@Suite("Drills on a server that is cut off", .needsReleaseBuild)
struct CutOffServerTests {
    private typealias Machine = Deployment.Machine
    private typealias Site = Deployment.Site
    private typealias Drill = DeploymentRun.Drill

    @Test("A rebuild does not replace the data of servers that only still count as online")
    func staleLiveness() {
        let sites = [
            Site(nat: .doubleNAT, latency: 15, loss: 2), Site(nat: .firewall, latency: 47, loss: 2),
            Site(nat: .symmetric, latency: 45, loss: 14),
            Site(nat: .addressRestricted, latency: 5, loss: 5),
        ]
        let machines = [
            Machine(0, role: .agent, pings: 4), Machine(1, site: 1, role: .server, pings: 4),
            Machine(2, site: 2, role: .server, pings: 3),
            Machine(3, site: 3, role: .agent, pings: 2), Machine(4, role: .server, pings: 1),
        ]
        let drill: Drill = [.onServer, .withReboots]
        let deployment = Deployment(
            seed: 9_100_390, token: .edgevpn, sites: sites, machines: machines,
            options: [
                .birthdayPunching, .crashes, .openRouters, .partitions, .publicDHT,
                .smallAddressRange, .staggeredStart,
            ],
            events: [.init(.abandonedDrill, 4, drill.rawValue)])
        expectPasses(deployment, through: .events)
    }

    @Test(
        "After a drill on one of two servers, `doctor` leads to a quorum of the kept history",
        arguments: [Drill.onServer.rawValue, Drill([.onServer, .withReboots]).rawValue])
    func oneOfTwoServers(drill: Int) {
        let deployment = Deployment(
            seed: 1, token: .founder,
            machines: [Machine(0), Machine(1), Machine(2, role: .agent)],
            events: [.init(.abandonedDrill, 1, drill)])
        let run = DeploymentRun(deployment, through: .events)
        #expect(run.failure == nil, "\(run.report)")
        #expect(
            run.remedies.contains { if case .run(.clusterRestore, _) = $0 { true } else { false } })
    }
}
