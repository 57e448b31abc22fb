import ClusterControl
import AdminLog
import Bootstrap
import ClusterModel
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Planned changes with whole nodes", .needsReleaseBuild) struct PlannerSimulationTests {
    enum Operation: CaseIterable {
        case scale, move, upgrade, renewal, reboot, promotion
    }

    private static let pairs: [[Operation]] = Operation.allCases.flatMap { first in
        Operation.allCases.drop { $0 != first }.dropFirst().map { [first, $0] }
    }

    /// Three servers and three agents.
    private func cluster(seed: UInt64 = 1) throws -> Simulation {
        var options = SimulationOptions(
            seed: seed, machines: 6, policy: BootstrapPolicy(voterLimit: 3))
        options.growth = 3
        options.hasPods = true
        let world = Simulation(options: options)
        world.hosts.requireDatastoreQuorum()
        try world.require("the cluster forms", within: 240) {
            $0.clusterMembers == (3, 3) && $0.isIdle
        }
        world.run(until: world.now + .seconds(30))
        world.extraServers = 2
        return world
    }

    /// A command that the guard rejects is part of the scenario.
    private func begin(_ operation: Operation, in world: Simulation) throws {
        let (servers, agents) = (world.machines(in: .server), world.machines(in: .agent))
        switch operation {
        case .scale: try world.administer { try $0.scale(to: 5) }
        case .move:
            try? world.perform(on: servers[0]) {
                try $0.cluster.moveServers(
                    [("n\(servers[1])", "n\(agents[0])")], $0.machines, &$0.context)
            }
        case .upgrade: world.hosts.upgrade(on: servers[0])
        case .renewal:
            var report = MaintenanceReport()
            report.certificateExpiry = 1_700_000_000 + 40 * 86_400
            for index in 0..<6 {
                _ = try world.perform(on: index) { node in
                    try node.records.put(
                        bucket: "cluster", key: MaintenanceReport.key, value: report.encoded,
                        &node.context)
                    node.cluster.enableMaintenance(restores: false, upgrades: false, renews: true)
                }
            }
        case .reboot: for index in 0..<6 { world.hosts.requestReboot(of: index) }
        case .promotion: try? world.perform(on: servers[2]) { try $0.cluster.leave(&$0.context) }
        }
    }

    @Test(
        "Any two operations change one machine at a time, after its drain", arguments: pairs,
        [false, true])
    func twoAtOnce(operations: [Operation], hasFaults: Bool) throws {
        let seed = UInt64(Self.pairs.firstIndex(of: operations) ?? 0) + 1
        let world = try cluster(seed: seed)
        for operation in operations { try begin(operation, in: world) }
        var random = SeededGenerator(seed: seed)
        var (changing, changes) = (Set<Int>(), 0)
        func check(_ world: Simulation) {
            let current = Set((0..<6).filter { world.turn(of: $0)?.phase == .changing })
            for index in current.subtracting(changing) {
                changes += 1
                let drains = world.turn(of: index)?.change.drain != nil
                #expect(world.hosts.isDrained(index) || !drains, "n\(index) has pods")
            }
            changing = current
            let stopped = (0..<6).count {
                [.changing, .returning].contains(world.turn(of: $0)?.phase)
            }
            #expect(stopped <= 1, "\(world.traceTail())")
            #expect(hasFaults || !world.hosts.lacksQuorum)
        }
        for round in 0..<4 {
            let pause = random.duration(in: .seconds(5)...Duration.seconds(40))
            world.run(until: world.now + pause) {
                check($0); return false
            }
            let victim = Int(random.next() % 6)
            guard hasFaults, world.node(of: victim) != nil else { continue }
            if round % 2 == 0 {
                world.crash(victim, downTime: .seconds(5))
            } else {
                world.split([victim])
                world.run(until: world.now + .seconds(20)) {
                    check($0); return false
                }
                world.rejoin()
            }
        }
        world.run(until: world.now + .seconds(240)) {
            check($0); return false
        }
        try world.require("all changes end", within: 1_500) {
            check($0); return $0.isIdle
        }
        #expect(changes > 0 && world.safetyViolations.isEmpty, "\(world.safetyViolations)")
        if operations.contains(.scale) {
            try world.require("five servers", within: 600) { $0.machines(in: .server).count >= 5 }
        }
        if operations.contains(.reboot), !hasFaults {
            let inside = world.machines(in: .server) + world.machines(in: .agent)
            #expect(inside.allSatisfy { world.hosts.ownMachine($0).boot == 1 })
        }
    }

    @Test("A budget holds a reboot and is named, and a cancellation uncordons the Node")
    func blockedDrain() throws {
        let world = try cluster()
        world.hosts.blockDrain(of: 4, true)
        world.hosts.requestReboot(of: 4)
        world.run(until: world.now + .seconds(1_200))
        #expect(world.hosts.ownMachine(4).boot == 0 && world.hosts.ownMachine(4).cordon == .own)
        #expect(world.findings(on: 0).contains { $0.text.contains("n4: the pod default/web") })
        #expect(
            world.node(of: 0)?.cluster.coordinator.machinesOutOfService
                == Set([world.nodeID(of: 4)].compactMap(\.self)))
        world.hosts.requestReboot(of: 4, isWanted: false)
        try world.require("the Node is uncordoned", within: 30) { $0.isIdle }
        #expect(world.hosts.ownMachine(4).boot == 0)
    }

    @Test("An upgrade names the pod that it waits for, and outlasts a long drain")
    func upgradeWaitsForDrain() throws {
        let world = try cluster()
        let (server, agent) = (world.machines(in: .server)[0], world.machines(in: .agent)[0])
        var progress: MaintenanceProgress? {
            world.node(of: server)?.cluster.maintenance.upgrade?.progress
        }
        world.hosts.blockDrain(of: agent, true)
        world.hosts.upgrade(on: server)
        world.run(until: world.now + .seconds(1_500))
        #expect(progress?.waitingFor == "n\(agent): the pod default/web is stopping")
        world.hosts.blockDrain(of: agent, false)
        try world.require("the upgrade ends", within: 300) { _ in progress?.state == .done }
    }

    @Test("A machine that does not return stops the other reboots, and doctor reports it")
    func machineStaysDown() throws {
        let world = try cluster()
        world.hosts.machinesThatFailToBoot = [4]
        world.hosts.requestReboot(of: 4)
        try world.require("the reboot begins", within: 60) { $0.node(of: 4) == nil }
        world.hosts.requestReboot(of: 5)
        world.run(until: world.now + .seconds(600))
        #expect(world.hosts.ownMachine(5).boot == 0)
        #expect(world.findings(on: 0).contains { $0.code == "reboot-unfinished" })
        world.heal()
        try world.require("both have rebooted", within: 180) {
            $0.isIdle && $0.hosts.ownMachine(5).boot == 1
        }
    }

    @Test("A reboot waits for another program's drain, and keeps an operator's cordon")
    func foreignCordon() throws {
        let world = try cluster()
        world.hosts.setCordon(.recent, of: 3)
        world.run(until: world.now + .seconds(20))
        world.hosts.requestReboot(of: 4)
        world.run(until: world.now + .seconds(120))
        #expect(world.hosts.ownMachine(4).boot == 0)
        world.hosts.setCordon(.lasting, of: 3)
        world.hosts.requestReboot(of: 3)
        try world.require("both have rebooted", within: 240) { world in
            [3, 4].allSatisfy { world.hosts.ownMachine($0).boot == 1 } && world.isIdle
        }
        #expect(world.hosts.ownMachine(3).cordon == .lasting)
    }
}

extension Simulation {
    fileprivate func turn(of index: Int) -> Turn? { node(of: index)?.cluster.coordinator.turn }

    fileprivate func findings(on index: Int) -> [Diagnostic] {
        node(of: index)?.roster(at: clock(of: index).boot).findings ?? []
    }

    fileprivate func machines(in role: DatastoreRole) -> [Int] {
        (0..<options.machines).filter { node(of: $0)?.cluster.coordinator.view.role == role }
    }

    /// Whether every machine works or has left, without a turn or a cordon of the planner.
    fileprivate var isIdle: Bool {
        (0..<options.machines).allSatisfy { index in
            guard let coordinator = node(of: index)?.cluster.coordinator else { return false }
            return coordinator.hasLeftCluster
                || coordinator.turn == nil && hosts.ownMachine(index).cordon != .own
                    && coordinator.view.isServing
        }
    }
}
