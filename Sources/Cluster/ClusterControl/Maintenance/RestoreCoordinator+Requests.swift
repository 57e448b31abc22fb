import ClusterModel
import MeshBase

/// A server's part in another server's restore. It gives up its data only if it has stopped for
/// that restore, if the restored data contains its whole log, or if the owner has chosen that.
extension RestoreCoordinator {
    func nextStep(
        for request: ClusterRestoreRequest, of owner: NodeID, in cluster: ClusterIdentity?,
        history: LocalHistory?, _ view: MaintenanceView
    ) -> RestoreStep {
        let step = RestoreStep.next(
            request, of: owner, note: local.checkpoint, node: view.node, cluster: cluster,
            history: history)
        let isHandled =
            step == .hold && heldNumber == request.number
            || step == .compare && declined[owner] == request
        // Of two restores that start together, neither stops the other, so both time out and cancel.
        let isRival = step == .hold && run?.stage == .stopping
        return isHandled || isRival ? .ignore : step
    }

    mutating func stepsForRequest(
        of owner: NodeID, _ view: MaintenanceView, into actions: inout [MaintenanceAction]
    ) -> [Step] {
        guard let request = requests[owner] else { return [] }
        let name = view.name(of: owner)
        func save(_ stage: RestoreCheckpoint.Stage) -> Step { .save(stage, of: request, by: owner) }
        func respond(_ state: ClusterRestoreResponse.State) -> Step {
            .respond(state, to: owner, number: request.number)
        }
        switch nextStep(
            for: request, of: owner, in: local.cluster, history: local.history, view)
        {
        case .ignore:
            // A server is listed before it has any data, and an old disk image lists those that have left.
            guard request.members.contains(view.node), local.cluster == nil,
                view.cluster.role != .server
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
                .run(.readLog, .rereadRequests), respond(.stopped),
            ]
        case .join where precedingData[owner] == request,
            .compare where precedingData[owner] == request:
            return [save(.joined)]
        case .join: return joinSteps(request, of: owner, view, into: &actions)
        case .compare:
            return [.run(.readLog, .rereadRequests), .compareLog(with: owner, isStopped: false)]
        case .resume:
            actions.append(.notice("the restore on \(name) was canceled; restarting the datastore"))
            return [.run(.resume, .rereadRequests), save(.resumed)]
        }
    }

    /// A server that is ahead never stops. One that is not compares again after it has stopped.
    mutating func stepsAfterComparing(
        with owner: NodeID, isStopped: Bool, _ view: MaintenanceView,
        into actions: inout [MaintenanceAction]
    ) -> [Step] {
        guard let request = requests[owner] else { return [] }
        let (name, own) = (view.name(of: owner), local.history)
        let restored = RestoreMark(number: request.number, restorer: owner)
        let isVoid = view.isDiscarded(LocalHistory(mark: restored))
        guard !isVoid, request.contains(own, upTo: logPosition) else {
            declined[owner] = request
            if !isVoid, (own?.mark ?? .original).isChallenged(by: restored) {
                actions.append(
                    .warning(
                        "\(name) restored the cluster without this server, which keeps its data "
                            + "because it may have later writes"))
            }
            // The restore ends a hold for an earlier attempt of the same node.
            if var earlier = local.checkpoint, earlier.stage == .held, earlier.restorer == owner {
                earlier.stage = .resumed
                return [.run(.resume, .log), .run(.save(earlier), .log)]
            }
            // A crash may have interrupted the second comparison.
            let isHeld = [.held, .resetting].contains(local.checkpoint?.stage)
            return isHeld ? [] : [.run(.resume, .log)]
        }
        guard !isStopped else { return joinSteps(request, of: owner, view, into: &actions) }
        return [
            .run(.hold(reason: "the cluster was restored on \(name)"), .rereadRequests),
            .run(.readLog, .rereadRequests), .compareLog(with: owner, isStopped: true),
        ]
    }

    /// Also voids this server's own restore, if that began the discarded history.
    func stepsToDiscardHistory(_ view: MaintenanceView, into actions: inout [MaintenanceAction])
        -> [Step]
    {
        let reason = "an operator chose to keep another history of the cluster"
        actions.append(.notice("\(reason); moving the local data to a backup directory"))
        let discard = Step.run(.discard(reason: reason), .log)
        guard let request, local.checkpoint?.stage == .restored else { return [discard] }
        return [.announce(.cancelled), .save(.joined, of: request, by: view.node), discard]
    }

    private mutating func joinSteps(
        _ request: ClusterRestoreRequest, of owner: NodeID, _ view: MaintenanceView,
        into actions: inout [MaintenanceAction]
    ) -> [Step] {
        let name = view.name(of: owner)
        actions.append(
            .notice("\(name) restored the cluster; moving the local data to a backup directory"))
        return abandonRun(for: name) + [
            .run(.discard(reason: "the cluster was restored on \(name)"), .rereadRequests),
            .save(.joined, of: request, by: owner),
        ]
    }

    private mutating func abandonRun(for name: String) -> [Step] {
        // After the reset, a cancellation would let other servers resume with outdated data.
        run?.yieldToRestore(to: name) == .cancel && request?.phase == .stop
            ? [.announce(.cancelled)] : []
    }
}

extension RestoreCoordinator.Step {
    fileprivate static func save(
        _ stage: RestoreCheckpoint.Stage, of request: ClusterRestoreRequest, by owner: NodeID
    ) -> Self {
        let saved = RestoreCheckpoint(number: request.number, restorer: owner, stage: stage)
        return .run(.save(saved), .rereadRequests)
    }
}
