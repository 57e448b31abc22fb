import Bootstrap
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Findings about a cluster's machines", .needsReleaseBuild)
struct ClusterAdviceTests {
    private func findings(in world: Simulation) throws -> [Diagnostic] {
        var status = try #require(world.status(of: 0))
        world.node(of: 0)?.findings.add(to: &status)
        return status.diagnostics
    }

    @Test("The note about a dead agent does not hide that traffic to it fails")
    func trafficToDeadAgent() throws {
        var options = SimulationOptions(
            seed: 1, machines: 4, policy: BootstrapPolicy(voterLimit: 3))
        options.agents = 1
        let world = Simulation(options: options)
        try world.require("the agent joins", within: 240) { world in
            (0..<4).allSatisfy { world.status(of: $0)?.cluster.isServing == true }
                && world.status(of: 0)?.cluster.agents.count == 1
        }
        let agent = try world.id(of: 3)
        world.crash(3)
        world.run(until: world.now + .seconds(100))
        #expect(try findings(in: world).contains { $0.code == "agent-down" })
        #expect(try !findings(in: world).contains { $0.has(.peerOffline) })
        world.sendWithoutResponse(from: 0, to: agent)
        world.run(until: world.now + .seconds(1))
        #expect(try findings(in: world).contains { $0.has(.peerOffline) })
    }

    @Test("Traffic to a removed server is a problem unless it uses the datastore's ports")
    func trafficToRemovedServer() throws {
        let world = Simulation(
            options: SimulationOptions(seed: 1, machines: 3, policy: BootstrapPolicy(voterLimit: 3))
        )
        try world.require("the servers join", within: 240) { $0.clusterMembers.servers == 3 }
        let server = try world.id(of: 2)
        let key = try #require(world.node(of: 0)?.members[server]?.certificate.staticKey)
        world.crash(2)
        world.run(until: world.now + .seconds(60))
        let name = try #require(world.node(of: 0)?.members[server]?.record?.hostname)
        try world.perform(on: 0) { _ = try $0.cluster.remove(name, &$0.context) }
        world.run(until: world.now + .seconds(30))
        world.inject(.sessionWanted(key), into: 0)
        for ports: [UInt16] in [[40_000, 2380], [2379, 40_000]] {
            world.inject(.packetSampled(key, tcpPorts: ports), into: 0)
        }
        #expect(try !findings(in: world).contains { $0.has(.peerOffline) })
        world.sendWithoutResponse(from: 0, to: server)
        #expect(try findings(in: world).contains { $0.has(.peerOffline) })
    }

    @Test("A machine that has just started is not advised to replace the cluster")
    func newMachine() throws {
        let world = Simulation(
            options: SimulationOptions(seed: 1, machines: 1, policy: BootstrapPolicy(voterLimit: 3))
        )
        for (seconds, isAdvised) in [(20, false), (300, true)] {
            world.run(until: world.now + .seconds(seconds))
            let advice = try findings(in: world).map(\.remedy.text).joined()
            #expect(advice.contains("cluster restore") == isAdvised, "\(advice)")
        }
    }
}
