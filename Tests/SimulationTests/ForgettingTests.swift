import AdminLog
import Ledger
import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

@Suite("Forgetting retired and ephemeral machines", .needsReleaseBuild)
struct ForgettingTests {
    /// Starts a mesh on one LAN, and runs until all machines are connected.
    private func mesh(
        _ machines: Int, ephemeral: [Int] = [],
        _ adjust: (inout SimulationOptions) -> Void = { _ in }
    ) throws -> Simulation {
        var options = SimulationOptions(seed: 3, machines: machines)
        adjust(&options)
        let world = Simulation(options: options)
        for index in ephemeral { world.changeSettings(of: index) { $0.isEphemeral = true } }
        try world.require("the mesh forms", within: 60) { $0.outstandingProblems.isEmpty }
        return world
    }

    private func forget(_ machine: NodeID, in world: Simulation, through: UInt64? = nil) throws {
        let version = try through ?? #require(world.node(of: 0)).records.ledger.version(of: machine)
        try world.administer { try $0.forget(machine, through: version) }
    }

    /// Whether any of `nodes` shows the machine as a peer, a hostname, a DNS record or an entry.
    private func isShown(_ machine: NodeID, on nodes: [Int], _ world: Simulation) -> Bool {
        nodes.compactMap(world.node).contains { node in
            node.members[machine] != nil || node.hostnames[machine] != nil
                || node.records.nameRecords.contains { $0.author == machine }
                || node.ledgerEntries(bucket: nil).contains { $0.owner == machine }
        }
    }

    /// The number of entries in a node's ledger, including hidden ones.
    private func storedEntries(_ index: Int, _ world: Simulation) -> Int {
        world.node(of: index).map { Array($0.records.ledger.encodedEntries).count } ?? 0
    }

    private func publishName(on index: Int, _ world: Simulation) throws {
        _ = try world.perform(on: index) {
            try $0.publish(name: "db", type: "A", data: "10.9.9.9", ttl: nil)
        }
        world.run(until: world.now + .seconds(2))
    }

    // MARK: - forget

    @Test("A forgotten machine stays hidden across restarts, and reappears when it returns")
    func forgottenMachineIsHiddenUntilItReturns() throws {
        let world = try mesh(3)
        let gone = try world.id(of: 2)
        try publishName(on: 2, world)
        world.crash(2)
        world.crash(1)
        world.run(until: world.now + .seconds(100))
        #expect(isShown(gone, on: [0], world), "a permanent machine is not forgotten by itself")

        try forget(gone, in: world)
        #expect(!isShown(gone, on: [0], world))
        world.crash(1, downTime: .zero)
        world.crash(0, downTime: .zero)
        world.run(until: world.now + .seconds(10))
        #expect(!isShown(gone, on: [0, 1], world), "also on the node that was off")

        world.crash(2, downTime: .zero)
        try world.require("it returns", within: 30) { $0.outstandingProblems.isEmpty }
        #expect(world.node(of: 0)?.records.nameRecords.map(\.author) == [gone])
        #expect(world.trace.contains { $0.contains("forgotten member") })
        world.run(until: world.now + .seconds(5))
        world.shutDown(2)
        world.crash(0, downTime: .zero)
        world.run(until: world.now + .seconds(30))
        #expect(
            isShown(gone, on: [0], world) && isShown(gone, on: [1], world), "the entry is spent")
    }

    @Test("A forget entry does not hide a running machine")
    func runningMachineIsUnaffected() throws {
        let world = try mesh(2)
        let machine = try world.id(of: 1)
        try forget(machine, in: world, through: .max)
        #expect(!world.run(until: world.now + .seconds(30)) { !isShown(machine, on: [0], $0) })
    }

    @Test("A forgotten machine keeps its address while the datastore lists it")
    func datastoreMemberIsKept() throws {
        let world = try mesh(3) { $0.policy = .init(voterLimit: 3, servers: 3) }
        world.run(until: world.now + .seconds(10))
        let (server, address) = (try world.id(of: 2), world.node(of: 2)?.ipv4)
        // Without a quorum, the datastore cannot remove the machine.
        world.hosts.requireDatastoreQuorum()
        for index in [1, 2] { world.shutDown(index) }
        world.run(until: world.now + .seconds(5))
        try forget(server, in: world)
        world.run(until: world.now + .seconds(25))
        #expect(address != nil && world.node(of: 0)?.members[server]?.ipv4 == address)
    }

    // MARK: - Ephemeral nodes

    @Test(
        "An ephemeral node is erased after it leaves or dies, without an admin entry",
        arguments: [true, false])
    func ephemeralNodeIsErased(isGraceful: Bool) throws {
        let world = try mesh(3, ephemeral: [2])
        let job = try world.id(of: 2)
        try publishName(on: 2, world)
        world.run(until: world.now + .seconds(30))
        #expect(isShown(job, on: [0], world) && isShown(job, on: [1], world))
        if isGraceful { world.shutDown(2) } else { world.crash(2) }
        try world.require("it is forgotten", within: isGraceful ? 12 : 90) {
            !isShown(job, on: [0, 1], $0)
        }
        // The disk still has its entries.
        world.crash(1, downTime: .zero)
        world.run(until: world.now + .seconds(1))
        #expect(!isShown(job, on: [0, 1], world))
        #expect(storedEntries(0, world) == 8 && storedEntries(1, world) == 8)
        #expect(world.node(of: 0)?.adminLog.state.entries.isEmpty == true)
    }

    @Test("Overlapping jobs fill neither the ledger nor a range of 14 addresses")
    func manyJobs() throws {
        let world = try mesh(3, ephemeral: [1, 2]) {
            $0.ipv4Range = IPPrefix(.v4(0x0A01_0000), length: 28)
        }
        for job in 0..<24 {
            let runner = 1 + job % 2
            world.shutDown(runner)
            world.loseDisk(of: runner)
            world.crash(runner, downTime: .zero)
            world.run(until: world.now + .seconds(6))
            let node = try #require(world.node(of: runner))
            #expect(node.ipv4 != nil, "job \(job)")
            #expect(world.node(of: 0)?.members[try world.id(of: runner)]?.ipv4 == node.ipv4)
            for index in 0..<3 {
                #expect(storedEntries(index, world) <= 3 * 6, "job \(job), n\(index)")
            }
        }
        try world.require("only running nodes remain", within: 30) { world in
            world.ledgersAgree && (0..<3).allSatisfy { world.node(of: $0)?.members.count == 2 }
        }
    }

    @Test(
        "An ephemeral node that was forgotten during a partition returns",
        arguments: [[1], [0, 1]])
    func returnsAfterPartition(ephemeral: [Int]) throws {
        let world = try mesh(2, ephemeral: ephemeral)
        let job = try world.id(of: 1)
        world.split([1])
        try world.require("it is forgotten", within: 120) { world in
            !isShown(job, on: [0], world)
                && (ephemeral.count == 1 || world.node(of: 1)?.members.isEmpty == true)
        }
        world.rejoin()
        try world.require("it returns", within: 60) { $0.outstandingProblems.isEmpty }
    }

    @Test("A node that restarts as a permanent one reaches members that saw it only as ephemeral")
    func becomesPermanent() throws {
        let world = try mesh(3, ephemeral: [2])
        let machine = try world.id(of: 2)
        world.shutDown(2)
        try world.require("it is forgotten", within: 15) { !isShown(machine, on: [0, 1], $0) }
        world.split([0])
        world.changeSettings(of: 2) { $0.isEphemeral = false }
        world.crash(2, downTime: .zero)
        world.run(until: world.now + .seconds(10))
        world.shutDown(2)
        world.run(until: world.now + .seconds(15))
        world.rejoin()
        try world.require("n0 learns of it", within: 60) { isShown(machine, on: [0], $0) }
    }
}
