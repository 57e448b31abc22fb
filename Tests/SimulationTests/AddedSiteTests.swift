import AdminLog
import Bootstrap
import Cryptography
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

/// Three machines run a cluster. Three more start later with the original token for three.
@Suite("Machines that are added with the original token", .needsReleaseBuild)
struct AddedSiteTests {
    enum Layout: CaseIterable {
        case oneLAN, twoHomes
        /// No path between the homes is possible.
        case twoHomesWithRandomPorts
    }

    private static let added: Range<Int> = 3..<6

    private func simulate(_ layout: Layout) -> Simulation {
        var options = SimulationOptions(
            seed: 3, machines: 6, policy: BootstrapPolicy(voterLimit: 3))
        options.startSpread = .milliseconds(100)
        for index in Self.added { options.startDelays[index] = .seconds(10_000_000) }
        guard layout != .oneLAN else { return Simulation(options: options) }
        options.usesPublicDHT = true
        options.nats = Array(
            repeating: layout == .twoHomes ? .portRestricted : .symmetric, count: 6)
        options.sharedLANs = [1: 0, 2: 0, 4: 3, 5: 3]
        let world = Simulation(options: options)
        world.network.setUplinks(delay: .milliseconds(50), loss: 0.01)
        return world
    }

    private func runningCluster(_ layout: Layout, isClosed: Bool) throws -> Simulation {
        let world = simulate(layout)
        try world.require("the first site has a cluster", within: 90) { isServing(0..<3, $0) }
        if isClosed {
            let members = try (0..<3).map { (try world.id(of: $0), Credential.token) }
            let secret = SecretBytes(copying: [UInt8](repeating: 1, count: 32))
            try world.administer {
                try $0.close(.token, keeping: Dictionary(members) { $1 }, secret: secret)
            }
        }
        world.run(until: world.now + .seconds(30))
        for index in Self.added { world.crash(index, downTime: .zero) }
        return world
    }

    private func isServing(_ machines: Range<Int>, _ world: Simulation) -> Bool {
        machines.allSatisfy { world.status(of: $0)?.cluster.isServing == true }
    }

    private func expectNoVoters(in world: Simulation) {
        for index in Self.added {
            #expect(world.node(of: index)?.configuration.certificate.roles == .member)
        }
        #expect(world.violations == [])
    }

    private func finding(on index: Int, in world: Simulation) throws -> Diagnostic {
        var status = try #require(world.status(of: index))
        world.node(of: index)?.findings.add(to: &status)
        return try #require(status.bootstrap)
    }

    @Test("They join the running cluster", arguments: [Layout.oneLAN, .twoHomes])
    func joinRunningCluster(layout: Layout) throws {
        let world = try runningCluster(layout, isClosed: false)
        try world.require("the new machines join", within: 120) { isServing(Self.added, $0) }
        expectNoVoters(in: world)
    }

    @Test(
        "They wait if the token is closed, and join once they are admitted",
        arguments: [Layout.oneLAN, .twoHomes])
    func closedToken(layout: Layout) throws {
        let world = try runningCluster(layout, isClosed: true)
        world.run(until: world.now + .seconds(90))
        expectNoVoters(in: world)
        for index in Self.added {
            let admit = Remedy.Action.run(.admit(try world.id(of: index)), on: .admin)
            #expect(try finding(on: index, in: world).remedy.steps.contains { $0.action == admit })
        }
        let nodes = Set(try Self.added.map(world.id))
        try world.administer { try $0.admit(nodes) }
        try world.require("the new machines join", within: 300) { isServing(Self.added, $0) }
    }

    @Test("They keep waiting after the cluster has gone offline and they have restarted")
    func evidenceOutlastsSilence() throws {
        let world = try runningCluster(.twoHomesWithRandomPorts, isClosed: false)
        world.run(until: world.now + .seconds(60))
        #expect(try finding(on: 3, in: world).message.contains("announced it in the DHT"))
        for index in 0..<3 { world.crash(index) }
        for index in Self.added { world.shutDown(index, downTime: .seconds(3 * 3_600)) }
        world.run(until: world.now + .seconds(3 * 3_600 + 300))
        expectNoVoters(in: world)
        let actions = try finding(on: 3, in: world).remedy.steps.map(\.action)
        #expect(actions.contains(.run(.clusterRebuild(backup: nil), on: .thisMachine)))
    }

    @Test("They wait for a cluster that is offline if another new machine has a member's token")
    func memberToken() throws {
        var options = SimulationOptions(
            seed: 3, machines: 6, policy: BootstrapPolicy(voterLimit: 3))
        for index in 0..<2 { options.startDelays[index] = .seconds(10_000_000) }
        options.startDelays[2] = .zero
        let world = Simulation(options: options)
        world.installMemberToken(on: 2)
        world.run(until: world.now + .seconds(120))
        expectNoVoters(in: world)
        #expect(try finding(on: 3, in: world).message.contains("copied from a member"))
    }

    @Test(
        "The search delays a first bootstrap by seconds",
        arguments: [(Layout.oneLAN, 10), (.twoHomes, 30)])
    func firstBootstrap(layout: Layout, seconds: Int) throws {
        try simulate(layout).require("the machines elect a founder", within: seconds) {
            $0.status(of: 0)?.bootstrapping.owner != nil
        }
    }
}
