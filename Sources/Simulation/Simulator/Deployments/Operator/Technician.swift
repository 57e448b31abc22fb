import MeshBase
import MeshNode

/// Follows the advice of `doctor`, and so checks that there are no dead ends.
///
/// 1. The deployment gets time to converge. Without a mistake or a loss, it must.
/// 2. The operator reads the findings of all nodes, and takes the first possible step of a remedy.
/// 3. The step must be accepted, must announce any loss of data, and must not be needed again.
/// 4. After a few steps for each machine, the deployment must work.
///
/// The operator has the token and the admin key, and knows which machines exist.
final class Technician: DeploymentPart {
    unowned let run: DeploymentRun

    init(run: DeploymentRun) { self.run = run }

    private static let convergenceSeconds: Int = 180
    /// The operator reads the findings at this interval, and acts on those that persist.
    private static let readingSeconds: Int = 30
    /// Destructive steps are advised only three minutes after a start, by a clock that may be slow.
    private static let adviceSeconds: Int = 300
    /// An agent is promoted after two minutes.
    private static let promotionSeconds: Int = 150

    /// - Parameter isComplete: whether all server slots must be in use, as far as the roles allow.
    func converge(completely isComplete: Bool = false) throws(DeploymentFailure) {
        func problem() -> DeploymentFailure? {
            run.commands.initializeClusterIfManual()
            return run.traffic.flowProblem ?? run.health.convergenceProblem
                ?? (isComplete ? run.health.serverSlotProblem : nil)
        }
        let extra =
            isComplete
            ? Self.promotionSeconds * 2
            : model.scaledServers == nil ? 0 : AdminCommands.scalingSeconds
        guard model.mayNeedOperator else {
            return try run.wait(seconds: Self.convergenceSeconds + extra, for: problem)
        }

        var (taken, seen): (Set<Advice>, Set<Advice>) = ([], [])
        var lastStep = simulation.now
        while true {
            let reading = simulation.now + .seconds(Self.readingSeconds)
            try run.wait(seconds: Self.readingSeconds) {
                simulation.now < reading ? problem() : nil
            }
            guard let remaining = problem() else { return }

            let (advice, waited) = (currentAdvice, simulation.now - lastStep)
            let repeated = advice.first(where: taken.contains)
            let next = advice.first { $0.waitLimit == nil && seen.contains($0) }
            let limits =
                advice.compactMap(\.waitLimit) + taken.map(\.duration) + [
                    .seconds(Self.adviceSeconds + extra)
                ]
            seen = Set(advice)
            if repeated == nil, let next,
                !next.isStartOver || waited >= .seconds(Self.convergenceSeconds)
            {
                guard taken.count < 4 + 2 * deployment.machines.count else {
                    throw deadEnd("the advice does not end", remaining)
                }
                try act(on: next)
                taken.insert(next)
                // The machines that have just started have findings of their own.
                if case .start = next.action { seen = [] }
                lastStep = simulation.now
            } else if limits.allSatisfy({ waited > $0 }) {
                throw deadEnd(
                    repeated.map { "\"\($0)\" changes nothing" }
                        ?? "no finding has a possible remedy", remaining)
            }
        }
    }

    func diagnostics(on index: Int) -> [Diagnostic] {
        statusWithFindings(on: index)?.diagnostics ?? []
    }

    private func statusWithFindings(on index: Int) -> NodeStatus? {
        guard var status = simulation.status(of: index) else { return nil }
        simulation.machines[index].withNode { $0.findings.add(to: &status) }
        return status
    }

    /// The first possible step of each finding. Steps that connect the mesh come first, and
    /// steps that lose data last.
    private var currentAdvice: [Advice] {
        let all =
            model.present.flatMap { machine in
                diagnostics(on: machine.index).filter {
                    !run.health.isIntended($0, on: machine.index)
                }
                .compactMap {
                    firstPossibleStep(of: run.editRemedy($0.remedy), reportedBy: machine.index)
                }
            } + entryAdvice
        func rank(_ advice: Advice) -> Int {
            let admitsHub =
                advice.action == .useToken(.newInvitation, on: .thisMachine)
                && model.deployment.machine(advice.machine)?.has(.hub) == true
            return admitsHub ? 0 : advice.rank
        }
        return all.sorted { rank($0) < rank($1) }
    }

    /// Only the operator knows that a machine without any data belongs in the cluster, and runs
    /// `cluster explain` there.
    private var entryAdvice: [Advice] {
        model.clusterMachines.map { simulation.machines[$0.index] }.compactMap { machine in
            guard machine.settings.clusterKind == .none, machine.disk.datastore == .none,
                let status = statusWithFindings(on: machine.index)
            else { return nil }
            return firstPossibleStep(
                of: run.editRemedy(status.clusterEntry), reportedBy: machine.index)
        }
    }

    private func firstPossibleStep(of remedy: Remedy, reportedBy reporter: Int) -> Advice? {
        let canStartMore = run.stage == .boot && !model.absent.isEmpty
        for action in remedy.steps.map(\.action) {
            var machine: Int? = run.commands.adminMachine
            switch action {
            case .manual, .shell, .run(.doctor, _), .run(.clusterRestoreSnapshot, _),
                .run(.local, _), .run(.admin, _), .changeMesh:
                continue
            case .run(.admit(let node), _) where !isTurnedAway(node): continue
            case .start(let machines):
                // The remaining steps are for machines that are gone.
                if machines.contains(where: { index(of: $0.id) != nil }) { return nil }
                guard canStartMore else { continue }
            case .run(.clusterKeep(let history), _):
                guard run.commands.wantedCluster(named: history, on: reporter) != nil else {
                    continue
                }
                machine = reporter
            case .run(.clusterRejoin, let target)
            where simulation.node(of: reporter)?.knownClusters.rivals.isEmpty == false:
                machine = resolve(target, reportedBy: reporter)
                if let machine, simulation.datastores.hasWantedHistory(id(of: machine)) { continue }
            case .run(.clusterRebuild, _) where run.commands.backup == nil: continue
            case .addMachines: guard canStartMore else { continue }
            // These are the alternatives for a machine that can reach the members.
            case .useToken(.newInvitation, _) where !model.isConnected,
                .run(.admit, _) where !model.isConnected:
                continue
            // This operator has the policy file, and prefers to apply it again.
            case .run(.forget(_, _?), _) where remedy.steps.contains(where: \.action.editsPolicy):
                continue
            case .run(.forget(let retired, _), _) where index(of: retired.id) != nil: continue
            // A machine that members turn away must be admitted before it learns of any change.
            case .run(.forget, _) where isTurnedAway(id(of: reporter)): continue
            // This command derives the key of an edgevpn token.
            case .run(.forget, _): break
            case .run(.set(.additionalPeer), _) where newHub == nil:
                // The only machine that every site can reach may not have been started yet.
                guard canStartMore, !model.isConnected else { continue }
                return Advice(action: .start([]), machine: reporter)
            case .run(.set(.defaultRelay), let target):
                machine = resolve(target, reportedBy: reporter)
                if let machine, simulation.machines[machine].settings.relay != .off { continue }
            case .run(.set(.notMetered), let target):
                machine = resolve(target, reportedBy: reporter)
                if let machine, !simulation.machines[machine].settings.isMetered { continue }
            case .run(_, let target), .configure(_, let target), .useToken(_, let target),
                .restartNode(let target):
                machine = resolve(target, reportedBy: reporter)
            case .alignBootstrapPolicy: machine = reporter
            case .admitPending: machine = ownPendingNodes(on: reporter).isEmpty ? nil : reporter
            case .wait, .restartDatastore, .addToAccessPolicy, .startOver: break
            }
            if let machine { return Advice(action: action, machine: machine) }
        }
        return nil
    }

    private func resolve(_ target: Remedy.Target, reportedBy reporter: Int) -> Int? {
        switch target {
        case .thisMachine: reporter
        case .oneOf(let machines): machines.lazy.compactMap(find).first
        case .server: servers.first { simulation.status(of: $0)?.cluster.isServing == true }
        case .voter:
            simulation.status(of: reporter)?.bootstrapping.votersSeen.lazy.compactMap(index).first
        case .admin: deployment.token.isDerived ? nil : run.commands.adminMachine
        case .described: nil
        }
    }

    /// Whether the closing of its token or invitation keeps a node out.
    private func isTurnedAway(_ node: NodeID) -> Bool {
        index(of: node).flatMap { simulation.node(of: $0) }?.ownStatus == .pending
            || model.present.contains { ownPendingNodes(on: $0.index).contains(node) }
            || isUnawareOfClosing(node)
    }

    /// Members may never meet such a node, because they have rotated the discovery secret.
    private func isUnawareOfClosing(_ node: NodeID) -> Bool {
        guard let admin = simulation.node(of: run.commands.adminMachine),
            !admin.adminLog.state.isTokenOpen,
            let nonMember = index(of: node).flatMap({ simulation.node(of: $0) })
        else { return false }
        return nonMember.adminLog.state.isTokenOpen && admin.members[node] == nil
    }

    /// A peer that has never responded is named by its address.
    private func find(_ machine: Remedy.Machine) -> Int? {
        index(of: machine.id)
            ?? model.present.map(\.index).first {
                simulation.machines[$0].address.description == machine.name
            }
    }

    /// Also adds all findings to the trace.
    private func deadEnd(_ cause: String, _ problem: DeploymentFailure) -> DeploymentFailure {
        for machine in model.present {
            for finding in diagnostics(on: machine.index) {
                simulation.tell("doctor on n\(machine.index): \(finding.message)")
            }
        }
        return DeploymentFailure(.remedy, "\(cause): \(problem.text)")
    }
}

extension Remedy.Action {
    fileprivate var editsPolicy: Bool { if case .addToAccessPolicy = self { true } else { false } }
}

/// A step of a remedy, with the machine on which the operator takes it.
struct Advice: Hashable, CustomStringConvertible {
    let action: Remedy.Action
    let machine: Int

    var description: String { "n\(machine): \(Remedy(action).text)" }

    fileprivate var rank: Int {
        switch action {
        case .run(.set(.additionalPeer), _), .run(.set(.defaultRelay), _),
            .run(.set(.notMetered), _), .start:
            0
        default: action.loss == nil ? 1 : 2
        }
    }

    fileprivate var waitLimit: Duration? {
        if case .wait(let limit, _) = action { limit } else { nil }
    }
    fileprivate var isStartOver: Bool { if case .startOver = action { true } else { false } }

    /// The voters wait for 20 minutes by their own clocks before they replace a founder.
    fileprivate var duration: Duration {
        switch action {
        case .run(.clusterTakeover, _), .run(.clusterReset(_, nil), _): .seconds(30 * 60)
        default: .zero
        }
    }
}
