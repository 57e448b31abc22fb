import Bootstrap
import ClusterControl
import ClusterModel
import MeshBase
import MeshNode
import Prerequisites
import Simulator
import Testing

@Suite("Restores and upgrades with whole nodes", .needsReleaseBuild)
struct MaintenanceSimulationTests {
    /// Machines 0 to 2 are servers, and 3 is an agent.
    private func cluster() throws -> Simulation {
        var options = SimulationOptions(
            seed: 1, machines: 4, policy: BootstrapPolicy(voterLimit: 3))
        options.agents = 1
        let world = Simulation(options: options)
        world.hosts.requireDatastoreQuorum()
        try settle(world)
        return world
    }

    private func settle(_ world: Simulation) throws {
        world.run(until: world.now + .seconds(10))
        let isHealthy = world.run(until: world.now + .seconds(240)) { world in
            (0..<4).allSatisfy { index in
                guard let view = world.status(of: index)?.cluster else { return false }
                return view.isServing && view.members.count(where: \.isStarted) == 3
                    && view.agents.count == 1
            } && world.ledgersAgree
        }
        try #require(isHealthy && world.safetyViolations.isEmpty, "\(world.traceTail())")
    }

    private func outcome(_ world: Simulation, on index: Int) -> MaintenanceOutcome? {
        world.run(until: world.now + .seconds(300)) {
            $0.hosts.maintenanceOutcome(on: index) != .running
        }
        return world.hosts.maintenanceOutcome(on: index)
    }

    private func entries(_ key: String, in world: Simulation) -> [[UInt8]] {
        (world.node(of: 0)?.ledgerEntries(bucket: "cluster") ?? []).filter { $0.key == key }
            .map(\.value)
    }

    @Test("Machines whose certificates expire soon restart once each, and one at a time")
    func certificateRenewal() throws {
        let world = try cluster()
        var report = MaintenanceReport()
        report.certificateExpiry = 1_700_000_000 + 40 * 86_400
        var restarts: [Int] = []
        world.hosts.maintenanceObserver = { [unowned world] machine, task in
            guard case .restart = task else { return }
            restarts.append(machine)
            #expect(
                (0..<4).allSatisfy {
                    $0 == machine || world.status(of: $0)?.cluster.isServing == true
                })
        }
        for index in 0..<4 {
            _ = try world.perform(on: index) { node in
                try node.records.put(
                    bucket: "cluster", key: MaintenanceReport.key, value: report.encoded,
                    &node.context)
                node.cluster.enableMaintenance(restores: false, upgrades: false, renews: true)
            }
        }
        world.run(until: world.now + .seconds(7_200)) { _ in restarts.count >= 4 }
        world.run(until: world.now + .seconds(100))
        try settle(world)
        #expect(restarts.sorted() == [0, 1, 2, 3])
        #expect(entries(CertificateRenewal.key, in: world).count == 4)
    }

    @Test("A restore needs --without for lost servers, which rejoin when they return")
    func restoreWithoutLostServers() throws {
        let world = try cluster()
        world.hosts.restore(on: 3)
        #expect(outcome(world, on: 3) == .rejected("this machine is not a server of the cluster"))
        world.hosts.restore(on: 0, without: [1])
        #expect(outcome(world, on: 0) == .rejected("the datastore still runs on n1"))
        world.hosts.restore(on: 0, without: [3])
        #expect(outcome(world, on: 0) == .rejected("no other server is named n3"))
        for index in [1, 2] { world.crash(index) }
        world.run(until: world.now + .seconds(60))
        world.hosts.restore(on: 0, without: [1])
        #expect(
            outcome(world, on: 0)
                == .rejected("n2 cannot be reached, and the datastore may still be running there"))
        #expect(entries(RestoreKey.order, in: world).isEmpty)
        world.hosts.restore(on: 0, without: [1, 2])
        #expect(outcome(world, on: 0) == .done)
        #expect(world.status(of: 0)?.cluster.members.count == 1)
        // Together, they could have a quorum and acknowledge a write before they learn of the restore.
        world.crash(1, downTime: .zero)
        world.run(until: world.now + .seconds(60))
        world.heal()
        try settle(world)
    }

    @Test(
        "The cluster recovers if a server crashes after any task of a restore",
        arguments: [0, 1], [1, 30])
    func crashDuringRestore(victim: Int, downSeconds: Int) throws {
        let world = try cluster()
        for last in 1... {
            var count = 0
            world.hosts.maintenanceObserver = { [unowned world] machine, _ in
                guard machine == victim else { return }
                count += 1
                if count == last { world.crash(victim, downTime: .seconds(downSeconds)) }
            }
            world.hosts.restore(on: 0)
            let result = outcome(world, on: 0)
            try settle(world)
            guard count < last else { continue }
            #expect(result == .done && last > 6)
            break
        }
    }

    @Test("A server that crashes while it stops resumes after the restore is canceled")
    func crashBeforeCancellation() throws {
        let world = try cluster()
        world.hosts.maintenanceObserver = { [unowned world] machine, task in
            if machine == 1, case .hold = task { world.crash(1) }
        }
        world.hosts.restore(on: 0)
        #expect(outcome(world, on: 0) == .failed("the datastore did not stop on n1"))
        world.hosts.maintenanceObserver = nil
        world.heal()
        try settle(world)
    }

    @Test("Two restores that start together change no data")
    func concurrentRestores() throws {
        let world = try cluster()
        world.hosts.maintenanceObserver = { _, task in
            if case .reset = task { Issue.record("a datastore was reset") }
        }
        for index in [0, 1] { world.hosts.restore(on: index) }
        for index in [0, 1] { #expect(![.done, .running].contains(outcome(world, on: index))) }
        try settle(world)
    }

    @Test("An upgrade waits for each Node's new version, and publishes all versions before it ends")
    func upgradeWaitsForEachNode() throws {
        let (world, version) = (try cluster(), "v1.31.0+k3s1")
        var upgraded: [Int] = []
        world.hosts.maintenanceObserver = { [unowned world] machine, task in
            guard case .install = task else { return }
            #expect(upgraded.allSatisfy { world.hosts.kubeletVersion(of: $0) == version })
            upgraded.append(machine)
        }
        world.hosts.upgrade(on: 0, to: version)
        #expect(outcome(world, on: 0) == .done, "\(world.traceTail())")
        #expect(upgraded == [1, 2, 0, 3] && world.hosts.kubeletVersion(of: 3) == version)
        let reports = try entries(MaintenanceReport.key, in: world).map {
            try MaintenanceReport(decoding: $0)
        }
        #expect(reports.map(\.version) == Array(repeating: version, count: 4))
    }

    @Test("A server whose new K3s does not start returns to its previous one, and no other changes")
    func failedUpgradeIsReverted() throws {
        let world = try cluster()
        var installed: [Int] = []
        world.hosts.maintenanceObserver = { machine, task in
            if case .install = task { installed.append(machine) }
        }
        world.hosts.upgrade(on: 0, isBroken: true)
        guard case .failed(let reason) = outcome(world, on: 0) else {
            Issue.record("the upgrade did not fail: \(world.traceTail())")
            return
        }
        #expect(reason.contains("v1.30.0+k3s1 is installed again") && installed == [1])
        try settle(world)
        #expect((0..<4).allSatisfy { world.hosts.kubeletVersion(of: $0) == "v1.30.0+k3s1" })
    }

    @Test("An interrupted upgrade is closed at the next start, and can be repeated")
    func interruptedUpgrade() throws {
        let world = try cluster()
        world.hosts.maintenanceObserver = { [unowned world] _, task in
            if case .install = task { world.crash(0, downTime: .seconds(2)) }
        }
        world.hosts.upgrade(on: 0)
        #expect(outcome(world, on: 0) == .interrupted)
        try settle(world)
        let phases = try entries(ClusterUpgradeRequest.key, in: world).map {
            try ClusterUpgradeRequest(decoding: $0).phase
        }
        #expect(phases == [.over])
        world.hosts.maintenanceObserver = nil
        world.hosts.upgrade(on: 2)
        #expect(outcome(world, on: 2) == .done, "\(world.traceTail())")
    }

    @Test("Restore and upgrade requests that an agent publishes are only verified")
    func requestsOfAnAgent() throws {
        let world = try cluster()
        let role = try RoleFact(
            decoding: try #require(entries(ClusterFactKey.role, in: world).first))
        let restore = ClusterRestoreRequest(
            cluster: role.cluster, number: 1, phase: .restored,
            members: (0..<3).compactMap { world.nodeID(of: $0) }, proof: .zero)
        let upgrade = ClusterUpgradeRequest(number: 1, phase: .check, hash: .zero, path: "/k3s")
        var verifiers: Set<Int> = []
        world.hosts.maintenanceObserver = { machine, task in
            switch task {
            case .inspect, .proveUpgrade: verifiers.insert(machine)
            default: Issue.record("n\(machine) ran \(task)")
            }
        }
        for (key, value) in [
            (RestoreKey.order, restore.encoded), (ClusterUpgradeRequest.key, upgrade.encoded),
        ] {
            try world.perform(on: 3) {
                try $0.records.put(bucket: "cluster", key: key, value: value, &$0.context)
            }
        }
        try settle(world)
        #expect(verifiers.count == 4)
    }
}
