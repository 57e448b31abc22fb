import MeshBase
import NetAddress

/// A state machine without I/O for one machine's part in `cluster restore`.
///
/// It works through one list of steps at a time. When the list is empty, it selects the next:
///
/// 1. After a start, it finishes or cancels the restore that a crash interrupted.
/// 2. It follows the requests of other servers (``RestoreStep``).
/// 3. It validates the operator's command (RestoreCoordinator+Command).
/// 4. It advances the restore that was started here (``RestoreRun``).
///
/// Requests and responses are ledger entries, so they also reach a server that comes back later.
package struct RestoreCoordinator: Sendable {
    enum Step: Hashable, Sendable {
        case run(MaintenanceTask, Failure)
        case inspect
        case recover
        case handleRequest(of: NodeID)
        case respond(ClusterRestoreResponse)
        case validate(RestoreCommand)
        case prepare([RestoreRun.Machine], snapshot: String)
        case start(ClusterIdentity, RestoreCheckpoint, [RestoreRun.Machine])
        case accept
        case announce(ClusterRestoreRequest.Phase)
        case endReset
        case complete
    }

    /// What follows a failed task. All but `log` drop the remaining steps.
    enum Failure: Hashable, Sendable {
        case log
        case wait
        case rereadRequests
        case failRestore
        /// Rejects the command, by default with the task's error.
        case reject(MaintenanceRejection.Kind, text: String? = nil, fix: String)
    }

    var steps: [Step] = [.inspect, .recover]
    private var pending: (task: MaintenanceTask, failure: Failure)?
    /// The result of the last inspection, and the requests that it verified.
    private(set) var local = RestoreInspection()
    private(set) var requests: [NodeID: ClusterRestoreRequest] = [:]
    private var proof: Bytes32 = .zero
    /// The operator's command, until it is accepted or rejected.
    var command: RestoreCommand?
    /// The restore that was started on this machine, and its request to the other servers.
    private(set) var run: RestoreRun?
    private var request: ClusterRestoreRequest?
    /// The other server's restore that had stopped the datastore when this one started.
    var heldFor: RestoreCheckpoint?
    /// The number of the restore for which this run of the node has stopped the datastore.
    private var heldNumber: UInt32?
    /// The restores that were complete before this machine had data, with which it can verify them.
    private var precedingData: [NodeID: ClusterRestoreRequest] = [:]
    private var hasUnreadRequests: Bool = true
    private var rereadAt: BootInstant = .zero
    private var checkAt: BootInstant = .zero

    package init() {}

    /// When to call ``advance(_:into:)`` next.
    package var deadline: BootInstant? {
        guard pending == nil else { return nil }
        guard steps.isEmpty, command == nil else { return .zero }
        return earlier(hasUnreadRequests ? rereadAt : nil, run?.isOver == false ? checkAt : nil)
    }

    package var progress: MaintenanceProgress? {
        guard let run else { return nil }
        let state: MaintenanceProgress.State =
            switch run.stage {
            case .stopping, .resetting, .starting: .running
            case .done: .done
            case .failed(let reason): .failed(reason)
            }
        return MaintenanceProgress(state: state, steps: run.lines)
    }

    /// Call when an entry in the ledger bucket `cluster` has changed.
    package mutating func entryChanged(key: String) {
        // An earlier request can start to apply when this machine's role changes.
        if key == RestoreKey.order || key == ClusterFactKey.role && !requests.isEmpty {
            hasUnreadRequests = true
        }
    }

    /// Handles the result of the outstanding task. Call ``advance(_:into:)`` afterward.
    package mutating func finishTask(
        _ result: MaintenanceResult, into actions: inout [MaintenanceAction]
    ) {
        guard let (task, failure) = pending.take() else { return }
        guard let problem = result.problem else {
            if case .inspected(let found) = result { local = found }
            if case .proof(let found) = result { proof = found }
            if case .save(let checkpoint) = task { local.checkpoint = checkpoint }
            return
        }
        if failure != .log { steps = [] }
        switch failure {
        case .wait: break
        case .log: actions.append(.error(problem))
        case .rereadRequests:
            actions.append(.error(problem))
            hasUnreadRequests = true
        case .failRestore: schedule(run?.resetEnded(problem: problem))
        case .reject(let kind, let text, let fix):
            reject(MaintenanceRejection(kind, text ?? problem, fix: fix), into: &actions)
        }
    }

    /// Takes steps until a task is outstanding or nothing is due.
    package mutating func advance(_ view: MaintenanceView, into actions: inout [MaintenanceAction])
    {
        while let deadline, deadline <= view.now {
            if !steps.isEmpty {
                take(steps.removeFirst(), view, into: &actions)
            } else if hasUnreadRequests, rereadAt <= view.now {
                readRequests(view)
            } else if let command {
                steps = validationSteps(of: command)
            } else {
                advanceRun(view)
            }
        }
    }

    private mutating func take(
        _ step: Step, _ view: MaintenanceView, into actions: inout [MaintenanceAction]
    ) {
        switch step {
        case .run(let task, let failure):
            pending = (task, failure)
            actions.append(.run(task))
        case .inspect:
            requests = view.decoded(RestoreKey.order, ClusterRestoreRequest.init(decoding:))
            local.authentic = []
            steps.insert(.run(.inspect(requests), .log), at: 0)
        case .recover: recover(view, into: &actions)
        case .handleRequest(let owner):
            let next = stepsForRequest(of: owner, view, into: &actions)
            steps = next + steps
        case .respond(let response):
            if response.state == .stopped { heldNumber = response.number }
            actions.append(.publish(key: RestoreKey.answer, value: response.encoded))
        case .validate(let command):
            do { try validate(command, view) } catch { reject(error, into: &actions) }
        case .prepare(let machines, let snapshot):
            do { try prepare(machines, snapshot, view) } catch { reject(error, into: &actions) }
        case .start(let cluster, let checkpoint, let machines):
            request = ClusterRestoreRequest(
                cluster: cluster, number: checkpoint.number, phase: .stop,
                members: machines.compactMap(\.node), proof: proof)
            run = RestoreRun(
                number: checkpoint.number, machines: machines,
                mustFinish: checkpoint.stage == .resetting, at: view.now)
        case .accept:
            command = nil
            actions.append(.reply(nil))
        case .announce(let phase):
            request?.phase = phase
            if let request {
                actions.append(.publish(key: RestoreKey.order, value: request.encoded))
            }
        case .endReset: schedule(run?.resetEnded(problem: nil))
        case .complete:
            run?.serves()
        }
    }

    // MARK: - After a crash

    private mutating func recover(_ view: MaintenanceView, into actions: inout [MaintenanceAction])
    {
        let last = requests[view.node]
        guard var checkpoint = local.checkpoint, checkpoint.restorer == view.node else {
            // This machine gave up its own restore for another one, and did not announce that.
            if last?.phase == .stop, local.checkpoint != nil {
                request = last
                steps = [.announce(.cancelled)]
            }
            return
        }
        // The outcome of an earlier restore must stay, for the servers that have not seen it.
        if last?.number == checkpoint.number || last?.phase == .stop { request = last }
        switch checkpoint.stage {
        case .stopping:
            actions.append(
                .warning("canceling a restore that was interrupted before it changed anything"))
            schedule(.cancel)
        case .resumed: if request?.phase == .stop { schedule(.cancel) }
        case .restored: schedule(.publishRestored)
        case .resetting:
            guard let last, let cluster = local.cluster, checkpoint.number < .max else {
                return actions.append(
                    .error("a restore was interrupted; run `edgevpn-swift cluster restore` again"))
            }
            actions.append(.warning("resuming an interrupted restore"))
            let machines = last.members.map { node in
                RestoreRun.Machine(
                    node: node, name: view.name(of: node), isAlive: true,
                    isExcluded: checkpoint.excluded.contains("\(node)"))
            }
            checkpoint.number += 1
            steps = startSteps(cluster, checkpoint, machines, onFailure: .rereadRequests)
        case .held, .joined: break
        }
    }

    // MARK: - Requests from other servers

    private mutating func readRequests(_ view: MaintenanceView) {
        hasUnreadRequests = false
        let open = view.decoded(RestoreKey.order, ClusterRestoreRequest.init(decoding:))
            .filter { nextStep(for: $1, of: $0, in: $1.cluster, view) != .ignore }
        guard !open.isEmpty else { return }
        rereadAt = view.now + MaintenanceView.retryInterval
        steps = [.inspect] + open.keys.sorted().map(Step.handleRequest)
    }

    private func nextStep(
        for request: ClusterRestoreRequest, of owner: NodeID, in cluster: ClusterIdentity?,
        _ view: MaintenanceView
    ) -> RestoreStep {
        let step = RestoreStep.next(
            request, of: owner, note: local.checkpoint, node: view.node, cluster: cluster)
        return step == .hold && heldNumber == request.number ? .ignore : step
    }

    private mutating func stepsForRequest(
        of owner: NodeID, _ view: MaintenanceView, into actions: inout [MaintenanceAction]
    ) -> [Step] {
        guard let request = requests[owner] else { return [] }
        let name = view.name(of: owner)
        func save(_ stage: RestoreCheckpoint.Stage) -> Step {
            let saved = RestoreCheckpoint(number: request.number, restorer: owner, stage: stage)
            return .run(.save(saved), .rereadRequests)
        }
        func respond(_ state: ClusterRestoreResponse.State) -> Step {
            .respond(ClusterRestoreResponse(restorer: owner, number: request.number, state: state))
        }
        switch nextStep(for: request, of: owner, in: local.cluster, view) {
        case .ignore:
            // The datastore lists a server before it has any data, and then there is nothing to stop.
            guard request.members.contains(view.node), local.cluster == nil,
                view.cluster.phase == .joining, view.cluster.role == nil
            else { return [] }
            if request.phase == .restored { precedingData[owner] = request }
            if request.phase == .stop {
                let response = ClusterRestoreResponse(
                    restorer: owner, number: request.number, state: .stopped)
                actions.append(.publish(key: RestoreKey.answer, value: response.encoded))
            }
            return []
        case _ where !local.authentic.contains(owner):
            actions.append(
                .warning("ignoring a restore request from \(owner.short), which is not a server"))
            return []
        case .hold:
            actions.append(.notice("stopping the datastore: \(name) is restoring the cluster"))
            let reason =
                "the datastore is stopped while \(name) restores the cluster; if \(name) is lost, "
                + "run `edgevpn-swift cluster restore --without \(name)` here"
            // The checkpoint comes first, because a cancellation releases only a recorded hold.
            return abandonRun(for: name) + [
                respond(.stopping), save(.held), .run(.hold(reason: reason), .rereadRequests),
                respond(.stopped),
            ]
        case .join where precedingData[owner] == request: return [save(.joined)]
        case .join:
            actions.append(
                .notice(
                    "\(name) restored the cluster; moving the local data to a backup directory"))
            let reason = "the cluster was restored on \(name)"
            return abandonRun(for: name) + [
                .run(.discard(reason: reason), .rereadRequests), save(.joined),
            ]
        case .resume:
            actions.append(.notice("the restore on \(name) was canceled; restarting the datastore"))
            return [.run(.resume, .rereadRequests), save(.resumed)]
        }
    }

    private mutating func abandonRun(for name: String) -> [Step] {
        // After the reset, a cancellation would let other servers resume with outdated data.
        run?.yieldToRestore(to: name) == .cancel && request?.phase == .stop
            ? [.announce(.cancelled)] : []
    }

    // MARK: - The restore that was started here

    private mutating func advanceRun(_ view: MaintenanceView) {
        checkAt = view.now + MaintenanceView.checkInterval
        // The last probe may predate the restore.
        if run?.stage == .starting, view.cluster.isServing {
            steps = [.run(.checkReady, .wait), .complete]
        }
        let responses = view.decoded(RestoreKey.answer, ClusterRestoreResponse.init(decoding:))
        for (owner, response) in responses.sorted(by: { $0.key < $1.key })
        where response.restorer == view.node {
            run?.answered(response, by: owner)
        }
        schedule(run?.advance(at: view.now))
    }

    /// Each stage is saved before it is announced, so that it is announced again after a crash.
    private mutating func schedule(_ action: RestoreRun.Action?) {
        guard let action, var checkpoint = local.checkpoint else { return }
        switch action {
        case .reset:
            checkpoint.stage = .resetting
            let snapshot = checkpoint.snapshot.isEmpty ? nil : checkpoint.snapshot
            run?.say("resetting the datastore to \(snapshot ?? "this machine's data")")
            steps = [
                .run(.hold(reason: "the datastore is being restored here"), .failRestore),
                .run(.save(checkpoint), .failRestore),
                .run(.reset(snapshot: snapshot, number: checkpoint.number), .failRestore),
                .endReset,
            ]
        case .publishRestored:
            checkpoint.stage = .restored
            steps = [
                .run(.save(checkpoint), .log), .run(.commit, .log), .announce(.restored),
                .run(.resume, .log),
            ]
        case .cancel:
            checkpoint.stage = .resumed
            // With an earlier hold, another machine decides when the datastore starts here.
            steps = [.run(.save(heldFor ?? checkpoint), .log)]
            if heldFor == nil { steps.append(.run(.resume, .log)) }
            steps.append(.announce(.cancelled))
            hasUnreadRequests = true
        }
    }
}
