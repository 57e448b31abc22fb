import ClusterModel
import MeshBase
import NetAddress
import Prerequisites
import Testing

/// End-to-end scenarios in a simulated mesh with virtual time.
@Suite("Cluster coordinator")
struct CoordinatorTests {
    @Test(
        "Five nodes form three servers and two agents over a lossy network", .needsReleaseBuild,
        arguments: 1...40)
    func clusterFormsOverLossyNetwork(seed: Int) {
        var mesh = SimulatedMesh(roles: Array(repeating: .auto, count: 5), seed: UInt64(seed))
        mesh.lossPercent = 30
        mesh.duplicatePercent = 20
        mesh.longestDelay = .seconds(2)
        mesh.foundByNode0()
        let formed = mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 2) }
        #expect(formed, "\(mesh.stateDescription)")
        // Late duplicates must change nothing.
        mesh.run(for: .seconds(120)) { _ in false }
        #expect(mesh.isComplete(servers: 3, agents: 2), "\(mesh.stateDescription)")
        #expect(mesh.violations == [])
        #expect(mesh.grants.values.allSatisfy { $0 == 1 }, "a repeated request was granted again")
    }

    @Test(
        "The cluster forms although nodes crash and restart at random times", .needsReleaseBuild,
        arguments: 1...60)
    func clusterFormsDespiteRandomCrashes(seed: Int) {
        var mesh = SimulatedMesh(roles: Array(repeating: .auto, count: 5), seed: UInt64(seed))
        mesh.lossPercent = 10
        mesh.duplicatePercent = 20
        mesh.foundByNode0()
        var faults = SeededGenerator(seed: UInt64(seed) &+ 7_000)
        for _ in 0..<12 {
            let victim = Int(faults.next() % 5)
            mesh.run(for: faults.duration(in: .zero...Duration.seconds(10))) { _ in false }
            mesh.crash(victim, withProcess: faults.next() % 2 == 0)
            mesh.run(for: faults.duration(in: .zero...Duration.seconds(5))) { _ in false }
            mesh.restart(victim)
        }
        let formed = mesh.run(for: .seconds(1200)) { $0.isComplete(servers: 3, agents: 2) }
        #expect(formed, "\(mesh.stateDescription)")
        #expect(mesh.violations == [])
    }

    @Test("An agent that restarts with an invalid grant obtains a new one")
    func agentReplacesInvalidGrant() {
        var mesh = SimulatedMesh(roles: [.auto, .agent])
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(300)) { $0.isComplete(servers: 1, agents: 1) })
        mesh.crash(1, withProcess: true)
        mesh.hosts[1].hasInvalidGrant = true
        mesh.restart(1)
        mesh.run(for: .seconds(300)) { _ in false }
        #expect(mesh.grants.count == 2)
        #expect(mesh.isComplete(servers: 1, agents: 1), "\(mesh.stateDescription)")
    }

    @Test("A node can join a ready cluster while the founder is down")
    func founderIsNotNeededAfterReady() {
        var mesh = SimulatedMesh(roles: Array(repeating: .auto, count: 5))
        mesh.crash(4)
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(300)) { $0.isComplete(servers: 3, agents: 1) })
        mesh.crash(0, withProcess: true)
        mesh.restart(4)
        let joined = mesh.run(for: .seconds(300)) { $0.view(4).phase == .joined }
        #expect(joined, "\(mesh.stateDescription)")
        #expect(mesh.view(4).role == .agent)
        #expect(mesh.violations == [])
    }

    @Test("A node with the server role waits when all server slots are in use")
    func serverRoleWaitsForSlot() {
        var mesh = SimulatedMesh(roles: [.auto, .server], serverLimit: 1)
        mesh.foundByNode0()
        mesh.run(for: .seconds(120)) { _ in false }
        #expect(mesh.view(1).phase == .joining)
        #expect(mesh.view(1).reason.contains("all server slots are in use"))
        #expect(mesh.view(0).members.count == 1)
    }

    @Test("A node with the agent role joins as an agent even if server slots are free")
    func agentRoleIgnoresFreeSlots() {
        var mesh = SimulatedMesh(roles: [.auto, .agent, .none])
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(120)) { $0.isComplete(servers: 1, agents: 1) })
        #expect(mesh.view(1).role == .agent)
        // A node with role `none` still learns the members from the published facts.
        mesh.run(for: mesh.longestDelay) { _ in false }
        #expect(mesh.view(2).phase == .none)
        #expect(mesh.view(2).members.map { $0.name } == [mesh.name(0)])
        #expect(mesh.view(2).agents.map { $0.name } == [mesh.name(1)])
    }

    @Test("The founder stops its datastore at the deadline and resumes with the same data")
    func founderStopsAtDeadlineAndResumes() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.certify(
            BootstrapSummary(
                phase: .starting, generation: 1, startDeadline: mesh.now + .seconds(60)),
            owner: 0)
        mesh.run(for: .seconds(50)) { _ in false }
        #expect(mesh.bootstrapReady != nil)
        #expect(mesh.store.running[1] != nil)
        mesh.run(for: .seconds(20)) { _ in false }
        #expect(mesh.store.running[1] == nil, "the datastore ran past the deadline")
        #expect(mesh.view(0).reason.contains("the bootstrap was not certified in time"))
        mesh.foundByNode0()
        #expect(mesh.run(for: .seconds(300)) { $0.isComplete(servers: 2, agents: 0) })
        #expect(mesh.hosts[0].setAside == [])
        #expect(mesh.violations == [])
    }

    @Test("A renewed hold extends the datastore's deadline")
    func renewedHoldMovesTheDeadline() {
        var mesh = SimulatedMesh(roles: [.auto])
        let summary = { (seconds: Int, now: BootInstant) in
            BootstrapSummary(
                phase: .starting, generation: 1, startDeadline: now + .seconds(seconds))
        }
        mesh.certify(summary(60, mesh.now), owner: 0)
        mesh.run(for: .seconds(50)) { _ in false }
        let ready = mesh.bootstrapReady
        mesh.bootstrapReady = nil
        mesh.certify(summary(60, mesh.now), owner: 0)
        mesh.run(for: .seconds(40)) { _ in false }
        #expect(mesh.store.running[1] != nil)
        // A new hold begins a new start period, so readiness must be reported again.
        #expect(ready != nil && mesh.bootstrapReady == ready)
        mesh.run(for: .seconds(40)) { _ in false }
        #expect(mesh.store.running[1] == nil)
    }

    @Test("A fenced founder stops its datastore before it archives the data")
    func fencedFounderStopsBeforeArchiving() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.certify(
            BootstrapSummary(
                phase: .starting, generation: 1, startDeadline: mesh.now + .seconds(600)),
            owner: 0)
        mesh.run(for: .seconds(30)) { $0.bootstrapReady != nil }
        // The abandonment is not decided yet: the datastore stops and keeps its data.
        mesh.certify(BootstrapSummary(phase: .fenced, generation: 1), owner: 0)
        mesh.run(for: .seconds(30)) { _ in false }
        #expect(mesh.store.running.isEmpty && mesh.hosts[0].setAside.isEmpty)
        mesh.certify(BootstrapSummary(phase: .fenced, generation: 2), owner: 1)
        #expect(mesh.run(for: .seconds(30)) { $0.hosts[0].setAside == [1] })
        #expect(mesh.store.running.isEmpty)
        let stop = mesh.history.firstIndex { if case .stop = $0.command { true } else { false } }
        let aside = mesh.history.firstIndex {
            if case .setAside(generation: 1, _) = $0.command { true } else { false }
        }
        #expect(stop != nil && aside != nil && (stop ?? 0) < (aside ?? 0))
        #expect(mesh.violations == [])
    }

    /// READY may be certified after its hold has expired, so the data with the proposed CA must
    /// still exist.
    @Test("Data proposed as ready is kept while the outcome is undecided")
    func keepsDataWhileReadyIsUndecided() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.certify(
            BootstrapSummary(
                phase: .starting, generation: 1, startDeadline: mesh.now + .seconds(20)),
            owner: 0)
        mesh.run(for: .seconds(15)) { $0.bootstrapReady != nil }
        let proposed = mesh.bootstrapReady
        mesh.certify(BootstrapSummary(phase: .fenced, generation: 1), owner: 0)
        mesh.run(for: .seconds(60)) { _ in false }
        mesh.certify(
            BootstrapSummary(phase: .ready, generation: 1, caHash: proposed), owner: 0)
        #expect(mesh.run(for: .seconds(300)) { $0.isComplete(servers: 2, agents: 0) })
        #expect(mesh.hosts[0].setAside.isEmpty)
        #expect(mesh.violations == [])
    }

    /// Three servers. The founder is down, and its disk is rolled back to before READY.
    private func founderWhoseDiskWentBack() throws -> (SimulatedMesh, ClusterIdentity) {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto])
        mesh.foundByNode0()
        try #require(mesh.run(for: .seconds(300)) { $0.isComplete(servers: 3, agents: 0) })
        let cluster = try #require(mesh.hosts[0].local.serverCluster)
        mesh.crash(0, withProcess: true)
        mesh.hosts[0].local = .bootstrapping(cluster)
        return (mesh, cluster)
    }

    /// Other servers have joined since, so the rolled-back data would start a second cluster.
    @Test("A founder with a rolled-back disk archives its data and rejoins")
    func rolledBackFounderRejoins() throws {
        var mesh = try founderWhoseDiskWentBack().0
        mesh.restart(0)
        #expect(mesh.run(for: .seconds(60)) { $0.hosts[0].setAside == [1] })
        #expect(mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 0) })
        #expect(mesh.violations == [], "\(mesh.stateDescription)")
    }

    /// The other nodes' facts were rolled back too, and arrive again only after a delay.
    @Test("A founder with a rolled-back disk waits for its peers' facts before it starts")
    func rolledBackFounderWaitsForPeers() throws {
        let (formed, cluster) = try founderWhoseDiskWentBack()
        var mesh = formed
        let facts = mesh.facts
        mesh.facts = [:]
        mesh.restart(0)
        let before = mesh.history.count
        mesh.run(for: .seconds(5)) { _ in false }
        #expect(!mesh.history[before...].contains { $0.command == .release(cluster) })
        mesh.tell(0, facts)
        #expect(mesh.run(for: .seconds(60)) { $0.hosts[0].setAside == [1] })
        #expect(mesh.run(for: .seconds(600)) { $0.isComplete(servers: 3, agents: 0) })
        #expect(mesh.violations == [], "\(mesh.stateDescription)")
    }

    /// The start was persisted, but the machine crashed before creating any data. Consensus still
    /// waits for confirmation that the abandoned claim left nothing behind.
    @Test("An abandoned bootstrap without data is reported as archived exactly once")
    func emptyBootstrapIsArchivedOnce() {
        var mesh = SimulatedMesh(roles: [.auto])
        mesh.run(for: .seconds(5)) { _ in false }
        mesh.certify(BootstrapSummary(phase: .fenced, generation: 2), owner: 1)
        #expect(mesh.run(for: .seconds(30)) { $0.hosts[0].setAside == [1] })
        mesh.run(for: .seconds(60)) { _ in false }
        #expect(mesh.hosts[0].setAside == [1], "once is enough")
    }

    @Test("A founder that crashes before READY resumes once READY is certified")
    func crashedFounderResumesAfterReady() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.certify(
            BootstrapSummary(
                phase: .starting, generation: 1, startDeadline: mesh.now + .seconds(600)),
            owner: 0)
        mesh.run(for: .seconds(30)) { $0.bootstrapReady != nil }
        mesh.crash(0)
        #expect(mesh.store.running.isEmpty, "the datastore outlived the daemon before READY")
        mesh.certify(
            BootstrapSummary(phase: .ready, generation: 1, caHash: mesh.bootstrapReady), owner: 0)
        mesh.restart(0)
        #expect(mesh.run(for: .seconds(300)) { $0.isComplete(servers: 2, agents: 0) })
        #expect(mesh.violations == [])
    }

    @Test("Data from another cluster raises an alarm and is left untouched")
    func foreignDataRaisesAlarm() {
        var mesh = SimulatedMesh(roles: [.auto])
        mesh.hosts[0].local = .server(
            ClusterIdentity(generation: 1, caHash: mesh.caHash(of: 5)))
        mesh.certify(
            BootstrapSummary(phase: .ready, generation: 1, caHash: mesh.caHash(of: 0)), owner: 0)
        mesh.run(for: .seconds(30)) { $0.view(0).phase == .alarm }
        #expect(mesh.view(0).phase == .alarm)
        #expect(mesh.alarms.count == 1)
        #expect(mesh.hosts[0].setAside == [])
    }

    @Test("Peers stop reporting an alarm that ends before the cluster is ready")
    func endedAlarmIsNotReported() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        func isReported(_ mesh: SimulatedMesh) -> Bool {
            mesh.nodes[0].coordinator.roster(at: mesh.now).machines[mesh.node(1)]?.joinStatus?
                .obstacle == .alarm
        }
        mesh.certify(BootstrapSummary(phase: .alarm, generation: 1), owner: 0)
        #expect(mesh.run(for: .seconds(30)) { isReported($0) })
        mesh.certify(BootstrapSummary(phase: .waiting, generation: 1), owner: 0)
        #expect(mesh.run(for: .seconds(30)) { !isReported($0) })
    }

    @Test("A member that never starts is evicted")
    func evictsMemberThatNeverStarts() {
        var mesh = SimulatedMesh(roles: [.auto, .auto, .auto])
        mesh.crash(2)
        mesh.foundByNode0()
        mesh.run(for: .seconds(120)) { $0.store.members.contains { !$0.isStarted } }
        #expect(mesh.store.members.contains { !$0.isStarted })
        mesh.crash(1)
        mesh.restart(2)
        let joined = mesh.run(for: .seconds(600)) { $0.view(2).phase == .joined }
        #expect(joined, "\(mesh.stateDescription)")
        #expect(mesh.view(2).role == .server)
        #expect(mesh.violations == [])
    }

    @Test(
        "Machines whose datastore never starts do not block other joiners", .needsReleaseBuild,
        arguments: 1...10)
    func failingDatastoreDoesNotBlockJoins(seed: Int) {
        var mesh = SimulatedMesh(roles: Array(repeating: .auto, count: 5), seed: UInt64(seed))
        mesh.hosts[1].isBroken = true
        mesh.hosts[2].isBroken = true
        mesh.foundByNode0()
        // Once all server slots are taken, the broken machines join as agents.
        let formed = mesh.run(for: .seconds(1200)) { $0.isComplete(servers: 3, agents: 2) }
        #expect(formed, "\(mesh.stateDescription)")
        #expect(mesh.violations == [])
    }

    /// A failing server backs off for minutes to free its slot. An agent holds no slot, so it
    /// retries sooner.
    @Test("An agent that failed many times joins soon after it is fixed")
    func fixedAgentJoinsPromptly() {
        var mesh = SimulatedMesh(roles: [.auto, .agent])
        mesh.hosts[1].isBrokenAsAgent = true
        mesh.foundByNode0()
        #expect(!mesh.run(for: .seconds(300)) { $0.isComplete(servers: 1, agents: 1) })
        mesh.hosts[1].isBrokenAsAgent = false
        #expect(mesh.run(for: .seconds(40)) { $0.isComplete(servers: 1, agents: 1) })
        #expect(mesh.violations == [])
    }

    @Test("A join recovers from the on-disk state after an unspecific command failure")
    func failedJoinRecoversFromDisk() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.foundByNode0()
        mesh.run(for: .seconds(120)) { mesh in
            if case .startJoined? = mesh.nodes[1].commands.first { true } else { false }
        }
        mesh.apply(1) {
            $0.hostReported(.failed(reason: "odd"), &$1)
        }
        #expect(mesh.run(for: .seconds(120)) { $0.isComplete(servers: 2, agents: 0) })
        #expect(mesh.violations == [])
    }

    @Test("A join recovers when the host never reports a command's result")
    func joinRecoversFromMissingResult() {
        var mesh = SimulatedMesh(roles: [.auto, .auto])
        mesh.foundByNode0()
        mesh.run(for: .seconds(120)) { mesh in
            if case .startJoined? = mesh.nodes[1].commands.first { true } else { false }
        }
        // The report of the running command is lost.
        mesh.nodes[1].life += 1
        mesh.nodes[1].commands = []
        mesh.nodes[1].isBusy = false
        #expect(
            mesh.run(for: .seconds(400)) { $0.isComplete(servers: 2, agents: 0) },
            "\(mesh.stateDescription)")
    }

    @Test("A slow bootstrap may run until its deadline")
    func slowBootstrapRunsUntilDeadline() {
        var mesh = SimulatedMesh(roles: [.auto])
        let deadline = mesh.now + .seconds(600)
        mesh.run(for: .seconds(5)) { _ in false }
        mesh.nodes[0].isBusy = true
        mesh.certify(
            BootstrapSummary(phase: .starting, generation: 1, startDeadline: deadline), owner: 0)
        mesh.run(for: .seconds(400)) { _ in false }
        let cluster = ClusterIdentity(generation: 1, caHash: mesh.caHash(of: 0))
        mesh.apply(0) { $0.hostReported(.founded(cluster), &$1) }
        #expect(mesh.bootstrapReady == cluster.caHash)
    }

    @Test("The simulation is deterministic for a given seed")
    func coordinatorIsDeterministic() {
        func trace(_ seed: UInt64) -> UInt64 {
            var mesh = SimulatedMesh(roles: Array(repeating: .auto, count: 5), seed: seed)
            mesh.lossPercent = 30
            mesh.foundByNode0()
            mesh.run(for: .seconds(120)) { _ in false }
            var print = Fingerprint()
            for node in mesh.nodes { node.coordinator.fingerprint(into: &print) }
            return print.value
        }
        #expect(trace(3) == trace(3))
        #expect(trace(3) != trace(4))
    }

    @Test("Rejected input does not change the coordinator's state", arguments: 1...20)
    func rejectedInputChangesNothing(seed: Int) {
        var mesh = SimulatedMesh(roles: Array(repeating: .auto, count: 3), seed: UInt64(seed))
        mesh.foundByNode0()
        var noise = SeededGenerator(seed: UInt64(seed) &+ 99)
        for _ in 0..<150 {
            mesh.run(for: .milliseconds(400)) { _ in false }
            let index = Int(noise.next() % 3)
            let before = fingerprint(mesh, index)
            let drops = mesh.drops.count
            let sender = mesh.node(Int(noise.next() % 4))
            switch noise.next() % 4 {
            case 0:
                let bytes = noise.bytes(Int(noise.next() % 1400))
                mesh.apply(index) {
                    $0.receive(bytes, from: sender, &$1)
                }
            case 1:
                let wait = JoinMessage.wait(nonce: noise.bytes(16), .busy).encoded
                mesh.apply(index) {
                    $0.receive(wait, from: sender, &$1)
                }
            case 2:
                // Use an invalid layout version, because random bytes might otherwise parse.
                let value = [0] + noise.bytes(Int(noise.next() % 100))
                mesh.apply(index) {
                    $0.factChanged(owner: sender, key: ClusterFactKey.members, value: value, &$1)
                }
            default:
                let nonce = noise.bytes(16)
                mesh.apply(index) {
                    $0.hostReported(.postponed(joiner: sender, nonce: nonce, .busy), &$1)
                }
            }
            #expect(mesh.drops.count == drops + 1)
            #expect(fingerprint(mesh, index) == before)
        }
    }

    private func fingerprint(_ mesh: SimulatedMesh, _ index: Int) -> UInt64 {
        var print = Fingerprint()
        mesh.nodes[index].coordinator.fingerprint(into: &print)
        return print.value
    }
}

extension LocalDatastore {
    fileprivate var serverCluster: ClusterIdentity? {
        if case .server(let cluster) = self { cluster } else { nil }
    }
}
