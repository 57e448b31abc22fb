import ClusterHost
import ClusterPlan
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import NetAddress

/// Coordinates a restore that was started on this machine.
extension RestoreService {
    var state: ProgressModel {
        guard let current else { return ProgressModel(state: .none) }
        switch current.stage {
        case .stopping, .resetting, .starting:
            return ProgressModel(state: .running, steps: current.lines)
        case .done: return ProgressModel(state: .done, steps: current.lines)
        case .failed(let reason):
            return ProgressModel(state: .failed, steps: current.lines, problem: reason)
        }
    }

    /// Runs every check that is possible before anything stops, then starts the restore.
    func begin(_ request: RestoreCluster) async throws(APIError) -> ProgressModel {
        guard !isChecking else {
            throw APIError(
                .refused, "another restore request is being validated", fix: "wait for it to finish"
            )
        }
        isChecking = true
        defer { isChecking = false }
        if let current, current.stage == .resetting || current.stage == .starting {
            throw APIError(
                .refused, "a restore is already in progress on this machine",
                fix: "run `edgevpn-swift cluster status` to see its progress")
        }
        do throws(HostFailure) {
            try await runBlocking { [host] () throws(HostFailure) in
                try host.check(
                    snapshot: request.snapshot, allowsForeign: request.allowForeign ?? false)
            }
        } catch {
            throw APIError(
                .refused, error.description,
                fix: "nothing was stopped or changed")
        }
        let machines = try await machines(without: request.without)
        try await checkConcurrentRestores(machines)
        var orders: [NodeID: ClusterRestoreRequest] = [:]
        for fact in await facts(RestoreKey.order) {
            orders[fact.owner] = try? ClusterRestoreRequest(decoding: fact.value)
        }
        let number = host.lastNumber(among: orders)
        // Real restores never reach the maximum, but a bad entry must not crash the node.
        guard number < .max else {
            throw APIError(
                .refused, "the restore counter is exhausted", fix: "bootstrap a new cluster")
        }
        // An interrupted restore that already modified the data must be completed.
        let mustFinish = host.note?.stage == .resetting
        if let note = host.note, note.stage != .stopping {
            heldFor = note.stage == .held ? note : nil
        }
        do throws(HostFailure) {
            try await start(
                machines, number: number + 1, snapshot: request.snapshot ?? "",
                mustFinish: mustFinish)
        } catch {
            throw APIError(.unavailable, error.description, fix: "check the node's log")
        }
        return state
    }

    private func start(
        _ machines: [RestoreRun.Machine], number: UInt32, snapshot: String, mustFinish: Bool
    ) async throws(HostFailure) {
        guard let cluster = host.cluster else {
            throw HostFailure("this machine is not a server of the certified cluster")
        }
        let own = await runtime.status().id
        let proof = try host.proof(cluster, number: number, restorer: own)
        try host.remember(
            RestoreCheckpoint(
                number: number, restorer: own, stage: mustFinish ? .resetting : .stopping,
                snapshot: snapshot,
                excluded: machines.filter(\.isExcluded).compactMap { $0.node.map { "\($0)" } }))
        order = ClusterRestoreRequest(
            cluster: cluster, number: number, phase: .stop, members: machines.compactMap(\.node),
            proof: proof)
        current = RestoreRun(
            number: number, machines: machines, mustFinish: mustFinish, at: SystemClock.boot())
        await announce(.stop)
    }

    /// Returns the datastore's other servers.
    private func machines(
        without names: [String]
    ) async throws(APIError) -> [RestoreRun.Machine] {
        let status = await runtime.status()
        var members = status.cluster.members.map { (node: $0.node, name: $0.name, ipv4: $0.ipv4) }
        for address in host.servers where !members.contains(where: { $0.ipv4 == address }) {
            let peer = status.peers.first { $0.ipv4 == address }
            members.append((peer?.id, peer?.hostname ?? "\(address)", address))
        }
        var unused = Set(names)
        var machines: [RestoreRun.Machine] = []
        for member in members where member.node != status.id && member.ipv4 != status.ipv4 {
            let hostname = member.node.flatMap { status.names[$0] }
            let matching = [member.name, hostname, member.node.map { "\($0)" }].compactMap { $0 }
                .filter { names.contains($0) }
            unused.subtract(matching)
            let peer = status.peers.first { $0.id == member.node }
            machines.append(
                RestoreRun.Machine(
                    node: member.node, name: hostname ?? member.name,
                    isAlive: peer?.state == .alive, isExcluded: !matching.isEmpty))
            if !matching.isEmpty, let address = member.ipv4 {
                let serves = try? await runBlocking { [host] () throws(HostFailure) in
                    try host.serves(address)
                }
                guard serves != true else {
                    throw APIError(
                        .refused, "the datastore still runs on \(matching[0])",
                        fix: "stop it there, or remove --without \(matching[0])")
                }
            }
        }
        if let stranger = unused.sorted().first {
            throw APIError(
                .notFound, "no other server is named \(stranger.prefix(80))",
                fix: "the other servers are: \(machines.map(\.name).joined(separator: ", "))")
        }
        let away = RestoreRun.unreachable(machines)
        guard away.isEmpty else {
            throw APIError(
                .refused,
                "\(away.joined(separator: ", ")) cannot be reached, and the datastore "
                    + "may still be running there",
                fix: "start the node there; or, if its datastore is stopped or the machine is "
                    + "lost, pass " + away.map { "--without \($0)" }.joined(separator: " "))
        }
        return machines
    }

    /// Throws if another machine is restoring the cluster and is not excluded.
    private func checkConcurrentRestores(_ machines: [RestoreRun.Machine]) async throws(APIError) {
        for fact in await facts(RestoreKey.order) {
            guard let order = try? ClusterRestoreRequest(decoding: fact.value),
                order.phase == .stop,
                order.cluster == host.cluster,
                let rival = machines.first(where: { $0.node == fact.owner }), !rival.isExcluded
            else { continue }
            throw APIError(
                .refused, "\(rival.name) is already restoring the cluster",
                fix: "wait for it to finish, or stop that machine and pass --without \(rival.name)")
        }
    }

    // MARK: - Steps

    /// Resumes or rolls back a restore after a crash.
    func recoverAfterCrash() async {
        let own = await runtime.status().id
        guard let note = host.note, note.restorer == own else { return }
        let last = await facts(RestoreKey.order).first { $0.owner == own }
        order = last.flatMap { try? ClusterRestoreRequest(decoding: $0.value) }
        switch note.stage {
        case .stopping:
            logger.warning("canceling a restore that was interrupted before it changed anything")
            await finish(note, .resumed, .cancelled)
        case .restored: await finish(note, .restored, .restored)
        case .resetting: await repeatReset(note)
        case .resumed: if order?.phase == .stop { await finish(note, .resumed, .cancelled) }
        case .held, .joined: return
        }
    }

    /// Persists the stage before announcing it, so that it is announced again after a crash.
    private func finish(
        _ note: RestoreCheckpoint, _ stage: RestoreCheckpoint.Stage,
        _ phase: ClusterRestoreRequest.Phase
    ) async {
        if stage == .resumed, let heldFor {
            // Return to the earlier hold: another machine decides when the datastore starts here.
            remember(heldFor)
            return await announce(phase)
        }
        var note = note
        note.stage = stage
        remember(note)
        if stage == .restored { await commit() }
        await announce(phase)
        host.resume()
    }

    private func commit() async {
        do throws(HostFailure) {
            try await runBlocking { [host] () throws(HostFailure) in try host.commit() }
        } catch {
            logger.error("cannot clean up after the restore: \(error)")
        }
    }

    private func repeatReset(_ note: RestoreCheckpoint) async {
        guard let order, note.number < .max else {
            return logger.error(
                "a restore was interrupted; run `edgevpn-swift cluster restore` again")
        }
        logger.warning("resuming an interrupted restore")
        let names = await runtime.status().names
        let machines = order.members.map { node in
            RestoreRun.Machine(
                node: node, name: names[node] ?? node.short, isAlive: true,
                isExcluded: note.excluded.contains("\(node)"))
        }
        do throws(HostFailure) {
            try await start(
                machines, number: note.number + 1, snapshot: note.snapshot, mustFinish: true)
        } catch {
            logger.error("cannot resume the restore: \(error)")
        }
    }

    func advance() async {
        guard let run = current, !run.isOver else { return }
        switch run.stage {
        case .stopping:
            for fact in await facts(RestoreKey.answer) {
                guard let answer = try? ClusterRestoreResponse(decoding: fact.value),
                    answer.restorer == (await runtime.status().id)
                else { continue }
                current?.answered(answer, by: fact.owner)
            }
            guard let action = current?.advance(at: SystemClock.boot()) else { return }
            await execute(action)
        case .starting:
            let status = await runtime.status()
            let isMember = await facts(ClusterFactKey.role).contains { fact in
                fact.owner == status.id
                    && (try? RoleFact(decoding: fact.value))?.isReady == true
            }
            // The role fact may predate the restore.
            guard isMember else { return }
            let isReady = try? await runBlocking { [host] () throws(HostFailure) in host.isReady }
            if isReady == true { current?.serves() }
        case .resetting, .done, .failed: return
        }
    }

    private func execute(_ action: RestoreRun.Action) async {
        guard var note = host.note else { return }
        switch action {
        case .cancel: await finish(note, .resumed, .cancelled)
        case .publishRestored: await finish(note, .restored, .restored)
        case .reset:
            note.stage = .resetting
            do throws(HostFailure) {
                // From here on, the datastore can start only after the reset or a rollback.
                try await host.pause(
                    DatastorePause(.held, reason: "the datastore is being restored here"))
                try host.remember(note)
            } catch {
                guard let next = current?.resetEnded(problem: error.description) else { return }
                return await execute(next)
            }
            let source = note.snapshot.isEmpty ? "this machine's data" : note.snapshot
            current?.say("resetting the datastore to \(source)")
            // Not awaited: if the node exits meanwhile, the reset stops too.
            Task { await self.reset(note) }
        }
    }

    private func reset(_ note: RestoreCheckpoint) async {
        var problem: String?
        do throws(HostFailure) {
            try await runBlocking { [host] () throws(HostFailure) in
                try host.reset(
                    to: note.snapshot.isEmpty ? nil : note.snapshot, number: note.number)
            }
        } catch {
            problem = error.description
        }
        if let action = current?.resetEnded(problem: problem) { await execute(action) }
    }
}
