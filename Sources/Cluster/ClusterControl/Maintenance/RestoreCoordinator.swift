import ClusterModel
import MeshBase
import NetAddress

/// A state machine without I/O for one machine's part in `cluster restore`.
///
/// It works through one list of steps at a time. When the list is empty, it selects the next:
///
/// 1. After a start, it finishes or cancels the restore that a crash interrupted.
/// 2. It follows the requests of other servers (RestoreCoordinator+Requests).
/// 3. It validates the operator's command (RestoreCoordinator+Command).
/// 4. It reviews the history of this server's data (``HistoryWatch``).
/// 5. It advances the restore that was started here (``RestoreRun``).
///
/// Requests and responses are ledger entries, so they also reach a server that comes back later.
package struct RestoreCoordinator: Sendable {
    enum Step: Hashable, Sendable {
        case run(MaintenanceTask, Failure)
        case inspect
        case recover
        case handleRequest(of: NodeID)
        case compareLog(with: NodeID, isStopped: Bool)
        case reviewHistory
        case respond(ClusterRestoreResponse.State, to: NodeID, number: UInt32)
        case validate(RestoreCommand)
        case prepare([RestoreRun.Machine], snapshot: String)
        case start(ClusterIdentity, RestoreCheckpoint, [RestoreRun.Machine])
        case accept
        case announce(ClusterRestoreRequest.Phase)
        case beginReset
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
    private(set) var logPosition: LogPosition?
    package internal(set) var watch: HistoryWatch = HistoryWatch()
    /// The operator's command, until it is accepted or rejected.
    var command: RestoreCommand?
    /// Selects the number of that command's restore.
    var randomValue: UInt64 = 0
    /// The restore that was started on this machine, and its request to the other servers.
    var run: RestoreRun?
    private(set) var request: ClusterRestoreRequest?
    /// The other server's restore that had stopped the datastore when this one started.
    var heldFor: RestoreCheckpoint?
    /// The number of the restore for which this run of the node has stopped the datastore.
    private(set) var heldNumber: UInt32?
    /// The restores that were complete before this machine had data, with which it can verify them.
    var precedingData: [NodeID: ClusterRestoreRequest] = [:]
    /// The restores that lack some of this server's data.
    var declined: [NodeID: ClusterRestoreRequest] = [:]
    private var hasUnreadRequests: Bool = true
    private var rereadAt: BootInstant = .zero
    private var checkAt: BootInstant = .zero

    package init() {}

    /// When to call ``advance(_:into:)`` next.
    package var deadline: BootInstant? {
        guard pending == nil else { return nil }
        guard steps.isEmpty, command == nil else { return .zero }
        let next = earlier(hasUnreadRequests ? rereadAt : nil, run?.isOver == false ? checkAt : nil)
        return earlier(next, watch.dueAt)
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

    package mutating func update(_ situation: HistoryWatch.Situation) { watch.update(situation) }

    /// Call when the histories of other servers or the owner's choice among them have changed.
    package mutating func historiesChanged() { watch.refresh() }

    /// Handles the result of the outstanding task. Call ``advance(_:into:)`` afterward.
    package mutating func finishTask(
        _ result: MaintenanceResult, into actions: inout [MaintenanceAction]
    ) {
        guard let (task, failure) = pending.take() else { return }
        guard let problem = result.problem else {
            if case .inspected(let found) = result { local = found }
            if case .proof(let found) = result { proof = found }
            if case .log(let found) = result { logPosition = found }
            if case .save(let checkpoint) = task { local.checkpoint = checkpoint }
            if case .discard = task { watch.noteDataGivenUp() }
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
            } else if let due = watch.dueAt, due <= view.now {
                watch.beginReview()
                steps = [.inspect, .reviewHistory]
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
        case .compareLog(let owner, let isStopped):
            let next = stepsAfterComparing(with: owner, isStopped: isStopped, view, into: &actions)
            steps = next + steps
        case .reviewHistory:
            if watch.review(local, view) { steps = stepsToDiscardHistory(view, into: &actions) }
        case .respond(let state, let restorer, let number):
            var response = ClusterRestoreResponse(restorer: restorer, number: number, state: state)
            if state == .stopped { (heldNumber, response.log) = (number, logPosition) }
            actions.append(.publish(key: RestoreKey.answer, value: response.encoded))
        case .validate(let command):
            do { try validate(command, view) } catch { reject(error, into: &actions) }
        case .prepare(let machines, let snapshot):
            do { try prepare(machines, snapshot, view) } catch { reject(error, into: &actions) }
        case .start(let cluster, let checkpoint, let machines):
            request = ClusterRestoreRequest(
                cluster: cluster, number: checkpoint.number, phase: .stop,
                members: machines.compactMap(\.node), proof: proof)
            request?.origin = ClusterRestoreRequest.Origin(
                parent: local.history,
                excluded: Set(machines.filter(\.isExcluded).compactMap(\.node)))
            run = RestoreRun(
                number: checkpoint.number, machines: machines,
                mustFinish: checkpoint.stage == .resetting, at: view.now)
        case .accept:
            command = nil
            actions.append(.reply(nil))
        case .announce(let phase):
            request?.phase = phase
            if phase == .restored {
                request?.origin?.branchIndex = local.checkpoint?.branchIndex ?? 0
                request?.origin?.branchTerm = local.checkpoint?.branchTerm ?? .max
            }
            if let request {
                actions.append(.publish(key: RestoreKey.order, value: request.encoded))
            }
        case .beginReset: beginReset()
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
            .filter { nextStep(for: $1, of: $0, in: $1.cluster, history: nil, view) != .ignore }
        guard !open.isEmpty else { return }
        rereadAt = view.now + MaintenanceView.retryInterval
        steps = [.inspect] + open.keys.sorted().map(Step.handleRequest)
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

    private mutating func beginReset() {
        guard var checkpoint = local.checkpoint else { return }
        let snapshot = checkpoint.snapshot.isEmpty ? nil : checkpoint.snapshot
        // After an interrupted reset, the log may be that of the new history.
        if snapshot == nil, checkpoint.stage != .resetting {
            if let problem = run?.lossOfWrites(restoring: logPosition) {
                return schedule(run?.resetEnded(problem: problem))
            }
            // The reset commits the whole log.
            checkpoint.branchIndex = logPosition?.last ?? 0
            checkpoint.branchTerm = logPosition?.term ?? 0
        }
        checkpoint.stage = .resetting
        steps = [
            .run(.save(checkpoint), .failRestore),
            .run(.reset(snapshot: snapshot, number: checkpoint.number), .failRestore), .endReset,
        ]
    }

    /// Each stage is saved before it is announced, so that it is announced again after a crash.
    private mutating func schedule(_ action: RestoreRun.Action?) {
        guard let action, var checkpoint = local.checkpoint else { return }
        switch action {
        case .reset:
            let source = checkpoint.snapshot.isEmpty ? "this machine's data" : checkpoint.snapshot
            run?.say("resetting the datastore to \(source)")
            steps = [
                .run(.hold(reason: "the datastore is being restored here"), .failRestore),
                .run(.readLog, .failRestore), .beginReset,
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
