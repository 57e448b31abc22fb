import MeshBase
import MeshNode

/// Checks that `doctor` does not call a machine healthy while its datastore, or the traffic that it
/// sends, is broken.
final class VerdictChecker: DeploymentPart {
    unowned let run: DeploymentRun
    /// When each breakage was first seen.
    var brokenSince: [Breakage: BootInstant] = [:]
    /// The verdicts that are wrong unless a broken flow gets a reply by the deadline.
    var doubtedVerdicts: [Breakage: (failure: DeploymentFailure, deadline: BootInstant)] = [:]

    init(run: DeploymentRun) { self.run = run }

    /// Something that a machine depends on.
    enum Dependency: Hashable {
        case datastore
        case flow(UInt32)
    }

    struct Breakage: Hashable {
        let machine: Int
        let dependency: Dependency
    }

    private static let detectionLimit: Duration = .seconds(30)
    /// One ping starts a handshake, the next gets a reply, and either may be lost once.
    private static let replyLimit: Duration = DeploymentRun.tick * 4

    func noteBreakages() {
        let broken = brokenDatastores + brokenFlows
        brokenSince = Dictionary(
            uniqueKeysWithValues: broken.map { ($0, brokenSince[$0] ?? simulation.now) })
    }

    func checkVerdicts() throws(DeploymentFailure) {
        for breakage in brokenDatastores + brokenFlows {
            guard let since = brokenSince[breakage], simulation.now - since > Self.detectionLimit,
                isHealthy(breakage.machine)
            else { continue }
            let flow = run.traffic.flows.first { .flow($0.id) == breakage.dependency }
            let failure = DeploymentFailure(
                .doctor,
                "n\(breakage.machine) is healthy at \(simulation.now), although "
                    + "\(flow?.description ?? "its datastore") has been broken since \(since)")
            guard flow != nil else { throw failure }
            doubtedVerdicts[breakage] = (failure, simulation.now + Self.replyLimit)
        }
    }

    /// Only the pings after a verdict can refute it, because the flow may have recovered just before.
    func judgeDoubtedVerdicts() throws(DeploymentFailure) {
        doubtedVerdicts = doubtedVerdicts.filter { brokenSince[$0.key] != nil }
        let refuted = doubtedVerdicts.values.filter { $0.deadline <= simulation.now }
        if let failure = refuted.map(\.failure).min(by: { $0.text < $1.text }) { throw failure }
    }

    private func isHealthy(_ index: Int) -> Bool {
        // `doctor` would ping a peer first, and get a response if any tunnel works.
        let findings = run.technician.diagnostics(on: index).filter { !$0.has(.tunnelUnproven) }
        let now = simulation.clock(of: index).boot
        let isDenied = simulation.node(of: index)?.recentDenials.contains { $0.isCurrent(at: now) }
        return Verdict(findings) == .healthy && isDenied != true
    }

    private var brokenDatastores: [Breakage] {
        model.clusterMachines.map { simulation.machines[$0.index] }.filter { machine in
            machine.isUp && machine.settings.runsDatastore && machine.disk.datastore != .retired
                && (!machine.host.isRunning || simulation.hosts.lacksQuorum(on: machine))
        }.map { Breakage(machine: $0.index, dependency: .datastore) }
    }

    /// Traffic that the policy denies, or that has no destination, is not broken.
    private var brokenFlows: [Breakage] {
        run.traffic.flows.filter { flow in
            simulation.now - simulation.echoReplies[flow.id, default: .zero] > DeploymentRun.tick
                * 3
                && simulation.machines[flow.source.index].isUp
                && run.traffic.address(of: flow.target) != nil
                && !model.absent.contains(flow.source.index)
                && model.allows(flow.source, to: flow.target) && hasDestination(flow)
        }.map { Breakage(machine: $0.source.index, dependency: .flow($0.id)) }
    }

    private func hasDestination(_ flow: MonitoredFlow) -> Bool {
        switch flow.target {
        // An application can learn the address only of a machine that its node knows.
        case .machine(let index):
            !model.absent.contains(index)
                && simulation.node(of: flow.source.index)?.members[id(of: index)] != nil
        case .subnet: model.present.contains { $0.has(.subnetRouter) }
        case .branch: model.present.contains { $0.has(.branchRouter) }
        case .guest: model.guestHost.map { !model.absent.contains($0) } ?? false
        case .internet: model.exits[flow.source.index] != nil
        }
    }
}
