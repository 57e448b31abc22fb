import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Visitors", .needsReleaseBuild)
struct VisitorTests {
    /// Machine 0 is the visitor.
    private func mesh(_ machines: Int) throws -> Simulation {
        let simulation = Simulation(options: SimulationOptions(seed: 3, machines: machines))
        simulation.changeSettings(of: 0) { $0.isVisitor = true }
        try simulation.require("the mesh forms", within: 60) { $0.outstandingProblems.isEmpty }
        return simulation
    }

    @Test(
        "No node sends to a visitor that has left or died, and it can return",
        arguments: [true, false])
    func absentVisitorGetsNoTraffic(isGraceful: Bool) throws {
        let simulation = try mesh(4)
        let visitor = try simulation.id(of: 0)
        let address = try #require(simulation.node(of: 1)?.members[visitor]?.endpoint?.ip)
        func sentBytes() -> [Int?] { simulation.traffic.map { $0.bytesByDestination[address] } }
        if isGraceful { simulation.shutDown(0) } else { simulation.crash(0) }
        simulation.run(until: simulation.now + .seconds(isGraceful ? 5 : 90))
        let before = sentBytes()
        simulation.run(until: simulation.now + .seconds(300))
        #expect(sentBytes() == before && before[1] != nil)
        #expect(simulation.node(of: 1)?.members[visitor]?.facts.isVisitor == true)

        simulation.crash(0, downTime: .zero)
        try simulation.require("the visitor returns", within: 10) { $0.outstandingProblems.isEmpty }
    }

    @Test("Packets that arrive after a visitor has left cause no lasting traffic")
    func latePackets() throws {
        let simulation = try mesh(3)
        let visitor = try simulation.id(of: 0)
        let address = try #require(simulation.node(of: 1)?.members[visitor]?.endpoint)
        let key = try #require(simulation.node(of: 1)?.members[visitor]?.certificate.staticKey)
        simulation.shutDown(0)
        simulation.run(until: simulation.now + .seconds(2))
        _ = simulation.inject(.endpointMoved(key, to: address), into: 1)
        simulation.run(until: simulation.now + .seconds(45))
        let before = simulation.traffic[1].bytesByDestination[address.ip]
        simulation.run(until: simulation.now + .seconds(120))
        #expect(simulation.traffic[1].bytesByDestination[address.ip] == before)
    }

    @Test("A running visitor reconnects after a partition")
    func reconnectsAfterPartition() throws {
        let simulation = try mesh(3)
        simulation.split([0])
        simulation.run(until: simulation.now + .seconds(90))
        #expect(simulation.node(of: 0)?.contactStage == ContactStage.none)
        simulation.rejoin()
        try simulation.require("the visitor returns", within: 60) { $0.outstandingProblems.isEmpty }
    }

    @Test("A visitor is synchronized only when it has the entries that it missed")
    func synchronizes() throws {
        let simulation = try mesh(3)
        simulation.shutDown(0)
        simulation.write([1], key: "missed", on: 1)
        simulation.run(until: simulation.now + .seconds(10))
        simulation.crash(0, downTime: .zero)
        try simulation.require("the visitor synchronizes", within: 10) {
            $0.node(of: 0)?.contactStage == .synchronized
        }
        #expect(
            simulation.node(of: 0)?.ledgerEntries(bucket: nil).contains { $0.key == "missed" }
                == true)
    }

    @Test("A machine whose only peer is an absent visitor has no problem")
    func loneMachineHasNoProblem() throws {
        let simulation = try mesh(2)
        simulation.crash(0)
        simulation.run(until: simulation.now + .seconds(400))
        let node = try #require(simulation.node(of: 1))
        var status = node.status(at: simulation.now)
        node.findings.add(to: &status)
        #expect(status.contact.findings.map(\.code) == ["no-peers"])
    }
}
