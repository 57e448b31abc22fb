import ClusterHost
import ClusterPlan
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import Runtime

/// Coordinates an upgrade that was started on this machine.
extension UpgradeService {
    /// The lease that allows only one upgrade in the mesh at a time.
    private static let lease = "k3s-upgrade"
    /// Shortly after bootstrap, only one machine votes on leases.
    private static let leaseLimit = Duration.seconds(60)

    var state: ProgressModel {
        guard let current else { return ProgressModel(state: .none) }
        switch current.stage {
        case .checking, .waiting, .replacing:
            return ProgressModel(state: .running, steps: current.lines)
        case .done: return ProgressModel(state: .done, steps: current.lines)
        case .failed(let reason):
            return ProgressModel(state: .failed, steps: current.lines, problem: reason)
        }
    }

    /// Runs the local checks, acquires the lease and asks the other machines to verify the file.
    func begin(_ request: UpgradeCluster) async throws(APIError) -> ProgressModel {
        guard !isChecking, current?.isOver ?? true else {
            throw APIError(
                .refused, "an upgrade is already in progress on this machine",
                fix: "wait for it to finish")
        }
        isChecking = true
        defer { isChecking = false }
        guard request.file.utf8.count <= ClusterUpgradeRequest.pathLimit else {
            throw APIError(
                .invalid, "the file's path is too long", fix: "move the file to a shorter path")
        }
        let hash = try await check(request)
        let machines = try await machines()
        let session = UInt64.random(in: 1 ... .max)
        try await acquireLease(session)
        self.session = session
        let own = await runtime.status().id
        var order = ClusterUpgradeRequest(
            number: session, phase: .check, hash: hash, path: request.file)
        order.proof = (try? host.proof(of: order, owner: own)) ?? .zero
        self.order = order
        current = UpgradeRun(
            number: session, machines: machines, own: own, at: SystemClock.boot())
        await runtime.publish(ClusterUpgradeRequest.key, order.encoded, logger)
        return state
    }

    private func check(_ request: UpgradeCluster) async throws(APIError) -> Bytes32 {
        guard host.cluster != nil else {
            throw APIError(
                .refused, "this machine is not a server of the cluster",
                fix: "run the command on a server")
        }
        do throws(HostFailure) {
            return try await runBlocking { [host] () throws(HostFailure) -> Bytes32 in
                let found = try host.check(request.file, expecting: nil)
                let installed = try host.installed()
                if !request.anyVersion, let objection = installed.objection(to: found.version) {
                    throw HostFailure(objection + " (pass --any-version to override)")
                }
                return found.hash
            }
        } catch {
            throw APIError(
                .refused, error.description, fix: "nothing was changed; specify another file")
        }
    }

    /// Returns all machines of the datastore. Throws unless all are ready.
    private func machines() async throws(APIError) -> [UpgradeRun.Machine] {
        let status = await runtime.status()
        let ready = await readyMachines()
        var machines: [UpgradeRun.Machine] = []
        var problems: [String] = []
        for member in status.cluster.members {
            guard let node = member.node, ready.contains(node) else {
                problems.append(member.node.flatMap { status.names[$0] } ?? member.name)
                continue
            }
            machines.append(
                .init(node: node, name: status.names[node] ?? member.name, isServer: true))
        }
        for agent in status.cluster.agents
        where !machines.contains(where: { $0.node == agent.node }) {
            let name = status.names[agent.node] ?? agent.name
            if !ready.contains(agent.node) { problems.append(name) }
            machines.append(.init(node: agent.node, name: name, isServer: false))
        }
        guard problems.isEmpty, machines.contains(where: { $0.node == status.id }) else {
            let names = problems.isEmpty ? "this machine" : problems.joined(separator: ", ")
            throw APIError(
                .refused, "the cluster is not healthy: \(names) is not ready",
                fix: "start it, or remove it with `edgevpn-swift cluster remove`")
        }
        return machines
    }

    private func acquireLease(_ session: UInt64) async throws(APIError) {
        let end = SystemClock.boot() + UpgradeService.leaseLimit
        var reason = ""
        while SystemClock.boot() < end {
            let report = await runtime.lease(
                UpgradeService.lease, session: session, isOver: false)
            let status = report.status
            if status.phase == .held { return }
            reason = report.text
            if status.phase == .waiting, let holder = status.holder {
                reason =
                    "\(await runtime.status().names[holder] ?? holder.short) is running an "
                    + "upgrade"
            }
            try? await Task.sleep(for: .milliseconds(500))
        }
        _ = await runtime.lease(UpgradeService.lease, session: session, isOver: true)
        throw APIError(
            .unavailable, "cannot acquire the upgrade lease: \(reason)",
            fix: "run `edgevpn-swift cluster explain` to see which nodes vote on leases")
    }

    /// Closes an upgrade that a previous run of this node left open. Otherwise, machines would
    /// execute it again after a later upgrade.
    func closeInterruptedUpgrade() async {
        let own = await runtime.status().id
        let fact = await runtime.clusterFacts(ClusterUpgradeRequest.key).first { $0.owner == own }
        guard current == nil,
            var former = fact.flatMap({ try? ClusterUpgradeRequest(decoding: $0.value) }),
            former.phase != .over
        else { return }
        logger.warning("an upgrade was interrupted; run `edgevpn-swift cluster upgrade` again")
        former.phase = .over
        await runtime.publish(ClusterUpgradeRequest.key, former.encoded, logger)
    }

    func advance() async {
        guard let run = current, !run.isOver, var order else { return }
        let lease = await runtime.lease(
            UpgradeService.lease, session: session, isOver: false
        ).status
        var answers: [NodeID: ClusterUpgradeResponse] = [:]
        for fact in await runtime.clusterFacts(ClusterUpgradeResponse.key) {
            answers[fact.owner] = try? ClusterUpgradeResponse(decoding: fact.value)
        }
        let view = UpgradeRun.View(
            answers: answers, ready: await readyMachines(), holdsLease: lease.phase == .held)
        guard let next = current?.advance(view, at: SystemClock.boot()) else { return }
        order.phase = next.phase
        order.target = next.target ?? NodeID(.zero)
        self.order = order
        await runtime.publish(ClusterUpgradeRequest.key, order.encoded, logger)
        if next.phase == .over {
            _ = await runtime.lease(UpgradeService.lease, session: session, isOver: true)
        }
    }
}
