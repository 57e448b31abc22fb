import Bootstrap
import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import Testing

/// The output of `up` while simulated machines start.
@Suite("Startup progress", .needsReleaseBuild)
struct StartupProgressTests {
    private struct Told {
        var at: BootInstant
        var report: StartupProgress.Report
    }

    /// Runs the simulation and collects one machine's progress reports, as its runtime does.
    private func listen(
        to index: Int, _ progress: inout StartupProgress, in world: Simulation, for span: Duration
    ) -> [Told] {
        var told: [Told] = []
        let end = world.now + span
        while world.now < end, !progress.isDone {
            world.run(until: world.now + .milliseconds(250))
            let now = world.clock(of: index).boot
            guard let node = world.node(of: index), progress.nextPoll <= now else { continue }
            var status = node.status(at: now)
            if progress.needsFindings(at: now) { node.findings.add(to: &status) }
            told += progress.observe(status, at: now).map { Told(at: now, report: $0) }
        }
        return told
    }

    private func steps(_ told: [Told]) -> [StartupProgress.Step] {
        told.compactMap { if case .reached(let step) = $0.report.event { step } else { nil } }
    }

    @Test("Each machine reports every step once, in order, until it is ready")
    func everyStep() throws {
        for index in 0..<3 {
            let world = Simulation(
                options: SimulationOptions(
                    seed: 11, machines: 3, policy: BootstrapPolicy(voterLimit: 3)))
            var progress = StartupProgress(wantsCluster: true, at: world.clock(of: index).boot)
            let told = listen(to: index, &progress, in: world, for: .seconds(240))
            let trace = told.flatMap(\.report.lines).joined(separator: "\n")
            #expect(steps(told) == StartupProgress.Step.allCases, "\(trace)")
            #expect(progress.isDone)
            #expect(told.flatMap(\.report.lines).allSatisfy { $0.count <= StartupProgress.width })
            let own = try #require(world.status(of: index)).hostname
            #expect(told.first?.report.lines.first?.hasPrefix("\(own) has ") == true, "\(trace)")
        }
    }

    @Test("A mesh without a cluster is ready when the first peer responds")
    func meshAlone() {
        let world = Simulation(options: SimulationOptions(seed: 12, machines: 2))
        var progress = StartupProgress(wantsCluster: false, at: world.clock(of: 0).boot)
        let told = listen(to: 0, &progress, in: world, for: .seconds(60))
        #expect(steps(told) == [.address, .member, .ready])
    }

    @Test("Without a cluster, the findings are needed only when a wait can be reported")
    func findingsOnDemand() {
        let progress = StartupProgress(wantsCluster: false, at: .zero)
        #expect(!progress.needsFindings(at: .zero + .seconds(1)))
        #expect(progress.needsFindings(at: .zero + StartupProgress.silenceLimit))
        #expect(StartupProgress(wantsCluster: true, at: .zero).needsFindings(at: .zero))
    }

    @Test("A node outside the cluster does not wait for one while its first handshake is slow")
    func slowHandshake() throws {
        let world = Simulation(options: SimulationOptions(seed: 12, machines: 2))
        world.run(until: world.now + .seconds(10))
        var status = try #require(world.status(of: 0))
        try #require(status.peers.map(\.state) == [.alive])
        status.peers[0].hostname = nil
        status.peers[0].sinceHandshake = nil
        var progress = StartupProgress(wantsCluster: false, at: world.now)
        _ = progress.observe(status, at: world.now)
        let reports = progress.observe(status, at: world.now + StartupProgress.silenceLimit)
        #expect(reports.map(\.event) == [.waiting(.members(known: 1))])
    }

    @Test("An isolated node reports waiting after 15 s, with advice, and rarely repeats it")
    func isolatedNodeReportsWaiting() throws {
        let world = Simulation(
            options: SimulationOptions(
                seed: 13, machines: 3, policy: BootstrapPolicy(voterLimit: 3)))
        world.split([0])
        let began = world.clock(of: 0).boot
        var progress = StartupProgress(wantsCluster: true, at: began)
        let told = listen(to: 0, &progress, in: world, for: .seconds(3_600))
        #expect(steps(told) == [.address])
        let waits = told.filter { $0.report.event == .waiting(.members(known: 0)) }
        #expect(waits.count == told.count - 1)
        #expect((2...5).contains(waits.count), "\(waits.map { $0.at - began })")
        let first = try #require(waits.first)
        #expect(first.at - began < .seconds(30))
        #expect(first.report.lines.contains { $0.contains("`edgevpn-swift set --peer HOST:PORT`") })
        for (former, next) in zip(waits, waits.dropFirst()) {
            #expect(next.at - former.at >= StartupProgress.firstPause)
        }
        world.rejoin()
        let rest = listen(to: 0, &progress, in: world, for: .seconds(240))
        #expect(steps(rest) == [.member, .founder, .datastore, .ready])
    }

    @Test("A node whose configured peer does not respond is not told to configure one")
    func unresponsivePeerIsReported() throws {
        let world = Simulation(options: SimulationOptions(seed: 13, machines: 1))
        world.run(until: world.now + .seconds(5))
        world.inject(.candidates([SocketAddress(ip: .v4(0x2D20_0001), port: 7_777)]), into: 0)
        var progress = StartupProgress(wantsCluster: false, at: world.clock(of: 0).boot)
        let lines = listen(to: 0, &progress, in: world, for: .seconds(30)).flatMap(\.report.lines)
        #expect(lines.contains("waiting for peers: no configured peer responds"), "\(lines)")
        #expect(!lines.contains { $0.contains("--peer") })
    }

    @Test("A bootstrap that waits for the operator reports the command to run")
    func waitingForOperator() throws {
        var policy = BootstrapPolicy(voterLimit: 2)
        policy.mode = .external
        let world = Simulation(options: SimulationOptions(seed: 14, machines: 2, policy: policy))
        var progress = StartupProgress(wantsCluster: true, at: world.clock(of: 0).boot)
        let told = listen(to: 0, &progress, in: world, for: .seconds(60))
        let wait = try #require(told.last { steps([$0]).isEmpty })
        #expect(wait.report.lines.contains { $0.contains("cluster init") }, "\(wait.report.lines)")
    }

    @Test("A machine outside a running cluster is told how to enter it")
    func explainsHowToEnter() throws {
        let machines: [Deployment.Machine] = [.init(0), .init(1, role: .none), .init(2)]
        let world = DeploymentRun(
            Deployment(
                seed: 1, token: .founder, machines: machines, events: [.init(.clusterLeave, 2)]),
            through: .events
        ).simulation
        for (index, advice) in [(1, "cluster: etcd"), (2, "cluster rejoin")] {
            var status = try #require(world.status(of: index))
            world.node(of: index)?.findings.add(to: &status)
            #expect(
                status.explanation.next.first?.contains(advice) == true, "\(status.explanation)")
        }
    }

    @Test("A bootstrap that lacks a voter names the machine that runs without a datastore")
    func namesIdleMachine() throws {
        let world = Simulation(
            options: SimulationOptions(
                seed: 15, machines: 3, policy: BootstrapPolicy(voterLimit: 3)))
        world.changeSettings(of: 2) { $0.clusterKind = .none }
        for (seconds, level) in [(10, Diagnostic.Level.waiting), (180, .problem)] {
            world.run(until: world.now + .seconds(seconds))
            var status = try #require(world.status(of: 0))
            world.node(of: 0)?.findings.add(to: &status)
            #expect(status.bootstrap?.level == level)
            #expect(
                status.explanation.next.first?.contains(
                    #""cluster: etcd" in the configuration of n2"#) == true)
        }
    }
}
