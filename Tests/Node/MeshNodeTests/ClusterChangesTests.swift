import Bootstrap
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Logging changes of the cluster", .needsReleaseBuild)
struct ClusterChangesTests {
    /// Runs the simulation and collects each machine's messages, as its runtime does.
    private func messages(
        _ observers: inout [ClusterChanges], in world: Simulation, seconds: Int
    ) -> [[String]] {
        var logs: [[String]] = observers.map { _ in [] }
        for _ in 0..<seconds {
            world.run(until: world.now + .seconds(1))
            for index in observers.indices {
                guard let node = world.node(of: index) else { continue }
                logs[index] += observers[index].observe(node, at: world.clock(of: index).boot)
                    .map { "\($0.level): \($0.text)" }
            }
        }
        return logs
    }

    @Test("A joiner whose first probes get no response logs no warning")
    func slowFirstProbe() throws {
        var options = SimulationOptions(
            seed: 11, machines: 4, policy: BootstrapPolicy(voterLimit: 3))
        (options.agents, options.startDelays) = (1, [3: .seconds(40)])
        let world = Simulation(options: options)
        var observer = ClusterChanges()
        while world.status(of: 3)?.cluster.phase != .joined, world.now < .zero + .seconds(90) {
            if let node = world.node(of: 3) {
                _ = observer.observe(node, at: world.clock(of: 3).boot)
            }
            world.run(until: world.now + .milliseconds(5))
        }
        let (node, now) = (try #require(world.node(of: 3)), world.clock(of: 3).boot)
        try #require(node.roster(at: now).findings.map(\.code) == ["starting"])
        let log = (0..<60).flatMap { observer.observe(node, at: now + .seconds($0)) }
        #expect(log.allSatisfy { $0.level == .notice }, "\(log)")
    }

    @Test(
        "A rebooted server and an agent that switches servers get a warning only if they do not recover",
        arguments: [(FindingCode.serverFailing, 60), (.agentFailing, 30)])
    func recoveryIsQuiet(code: FindingCode, seconds: Int) throws {
        let world = Simulation(
            options: SimulationOptions(
                seed: 11, machines: 3, policy: BootstrapPolicy(voterLimit: 3)))
        var observers = [ClusterChanges()]
        _ = messages(&observers, in: world, seconds: 60)
        world.crash(1, downTime: .seconds(600))
        _ = messages(&observers, in: world, seconds: 30)

        let (node, now) = (try #require(world.node(of: 0)), world.clock(of: 0).boot)
        var view = node.status(at: now).cluster
        let absence = try #require(node.roster(at: now).findings.first)
        view.findings = [Diagnostic(code, .problem, "it fails", about: absence.machine)]
        let firstWarning = (0...90).first { second in
            observers[0].observe(view, names: [:], at: now + .seconds(second)).contains {
                $0.level == .warning
            }
        }
        #expect(firstWarning == seconds)
    }

    @Test("A server and an agent each log a lost quorum and its return once, and a start is quiet")
    func outageAndRecovery() throws {
        let world = Simulation(
            options: SimulationOptions(
                seed: 11, machines: 4, policy: BootstrapPolicy(voterLimit: 3)))
        world.hosts.requireDatastoreQuorum()
        var observers = [ClusterChanges](repeating: ClusterChanges(), count: 4)
        for log in messages(&observers, in: world, seconds: 120) {
            #expect(log.allSatisfy { $0.hasPrefix("notice: ") }, "\(log)")
            #expect(log.last?.contains("agents: 1") == true, "\(log)")
        }
        #expect(messages(&observers, in: world, seconds: 30).joined().isEmpty)

        let statuses = try (0..<4).map {
            try #require(world.node(of: $0)).status(at: world.clock(of: $0).boot)
        }
        let lost = Array(statuses.indices.filter { statuses[$0].cluster.role == .server }.prefix(2))
        let survivors = statuses.indices.filter { !lost.contains($0) }
        try #require(survivors.count == 2)
        for index in lost { world.crash(index, downTime: .seconds(61)) }
        let outage = messages(&observers, in: world, seconds: 60)
        let recovery = messages(&observers, in: world, seconds: 90)
        for survivor in survivors {
            let (down, up) = (outage[survivor], recovery[survivor])
            #expect(
                down.count {
                    $0.hasPrefix("error: this machine cannot reach a majority of the servers")
                } == 1,
                "\(down)")
            #expect(!down.contains { $0.hasPrefix("notice: ") }, "\(down)")
            #expect(up.count { $0 == "notice: the datastore has a quorum again" } == 1, "\(up)")
            for name in lost.map({ statuses[$0].hostname }) {
                #expect(
                    down.count { $0.hasPrefix("warning: server \(name) is down") } == 1, "\(down)")
                #expect(up.count { $0 == "notice: server \(name) is healthy" } == 1, "\(up)")
            }
        }
    }
}
