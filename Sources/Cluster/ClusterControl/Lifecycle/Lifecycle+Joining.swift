import ClusterModel
import MeshBase

extension Lifecycle {

    mutating func advanceRequest(
        _ current: JoinAttempt, mesh: MeshView, _ context: inout ClusterContext
    ) {
        let now = context.now
        guard mesh.bootstrapping.readyCluster == current.cluster else {
            enter(.empty, at: now)
            advance(mesh: mesh, &context)
            return
        }
        guard pending == nil, notBefore == nil else { return }
        var attempt = current
        defer { if case .requesting = stage { stage = .requesting(attempt) } }
        guard let identity = mesh.hostIdentity else {
            attempt.leaveTarget()
            attempt.answer = .wait(.addressUnsettled)
            return
        }
        if attempt.identity != identity || attempt.signingRequest == nil {
            attempt.leaveTarget()
            attempt.identity = identity
            attempt.signingRequest = nil
            order(.makeRequest(identity), &context)
            return
        }
        if let sealed = attempt.sealedGrant, let role = attempt.role {
            start(attempt, sealed: sealed, role: role, identity, mesh: mesh, &context)
            return
        }
        if let target = attempt.target {
            let isSilent = attempt.giveUpAt.map { $0 <= now.boot } ?? true
            if isSilent
                || !members(in: mesh).contactableServers(in: attempt.cluster).contains(target)
            {
                attempt.leaveTarget()
            }
        }
        if attempt.target == nil {
            guard let next = nextServer(for: &attempt, mesh: mesh) else {
                attempt.answer = .noServer
                return
            }
            if attempt.answer == .noServer { attempt.answer = .none }
            attempt.target = next
            attempt.nonce = context.random.bytes(JoinMessage.nonceCount)
            attempt.scheduleRequest(at: now.boot)
        }
        if let target = attempt.target, let sendAt = attempt.sendAt, sendAt <= now.boot {
            attempt.sendAt = now.boot + ClusterTiming.requestInterval
            var request = JoinRequest(
                nonce: attempt.nonce, cluster: attempt.cluster, preference: mesh.configuration.role,
                replaces: attempt.replaces, signingRequest: attempt.signingRequest ?? [])
            request.acceptsNodeName = mesh.configuration.kind.inheritsNodes
            context.act(.send(to: target, JoinMessage.request(request).encoded))
        }
    }

    private mutating func start(
        _ attempt: JoinAttempt, sealed: [UInt8], role: DatastoreRole, _ identity: HostIdentity,
        mesh: MeshView, _ context: inout ClusterContext
    ) {
        let delivery = GrantDelivery(
            sealed: sealed, nonce: attempt.nonce, identity: identity, cluster: attempt.cluster,
            facts: mesh.bootstrapping.facts)
        enter(.starting(attempt.cluster, role), at: context.now)
        let command: HostCommand =
            role == .server ? .startJoined(delivery) : .startAgent(delivery)
        order(command, &context)
    }

    /// Prefers the sponsor or the founder, since admissions on different servers conflict, then goes
    /// by node ID.
    private func nextServer(for attempt: inout JoinAttempt, mesh: MeshView) -> NodeID? {
        var servers = members(in: mesh).contactableServers(in: attempt.cluster)
        if let owner = sponsor ?? mesh.bootstrapping.owner,
            let index = servers.firstIndex(of: owner)
        {
            servers.remove(at: index)
            servers.insert(owner, at: 0)
        }
        if let fresh = servers.first(where: { !attempt.tried.contains($0) }) { return fresh }
        attempt.tried = []
        return servers.first
    }

    // MARK: - Responses

    /// Returns the current attempt if `sender` and `nonce` match it.
    private func attempt(_ nonce: [UInt8], _ sender: NodeID) -> JoinAttempt? {
        guard case .requesting(let attempt) = stage, attempt.target == sender,
            attempt.nonce == nonce
        else { return nil }
        return attempt
    }

    mutating func take(_ part: GrantPart, from sender: NodeID, preference: RolePreference)
        -> ClusterDropReason?
    {
        guard var attempt = attempt(part.nonce, sender) else { return .unexpected }
        let matchesRolePreference =
            switch preference {
            case .auto: true
            case .server: part.role == .server
            case .agent: part.role == .agent
            case .none: false
            }
        guard matchesRolePreference else { return .unexpected }
        if attempt.parts.isEmpty {
            attempt.parts = Array(repeating: nil, count: part.count)
            attempt.role = part.role
        }
        guard attempt.parts.count == part.count, attempt.role == part.role else {
            return .unexpected
        }
        attempt.parts[part.index] = part.bytes
        stage = .requesting(attempt)
        return nil
    }

    mutating func handleWait(
        _ nonce: [UInt8], _ reason: PostponeReason, from sender: NodeID, at now: Now,
        random: inout SeededGenerator
    ) -> ClusterDropReason? {
        guard var attempt = attempt(nonce, sender) else { return .unexpected }
        attempt.answer = .wait(reason)
        let range = attempt.nextRetryRange(after: reason)
        let retryAt = now.boot + random.duration(in: range)
        if reason == .notServing {
            attempt.leaveTarget()
            notBefore = retryAt
        } else {
            attempt.scheduleRequest(at: retryAt)
        }
        stage = .requesting(attempt)
        return nil
    }

    mutating func handleRejection(
        _ nonce: [UInt8], _ reason: JoinRejectionReason, from sender: NodeID, at now: Now,
        random: inout SeededGenerator
    ) -> ClusterDropReason? {
        guard var attempt = attempt(nonce, sender) else { return .unexpected }
        attempt.answer = .refused(reason)
        attempt.leaveTarget()
        stage = .requesting(attempt)
        notBefore = now.boot + random.duration(in: ClusterTiming.fullRetryRange)
        return nil
    }

    /// Only a node without local data gets here, so the member with its name is known to be lost.
    mutating func handleConfirm(
        _ nonce: [UInt8], _ memberID: UInt64, from sender: NodeID, at now: Now
    ) -> ClusterDropReason? {
        guard var attempt = attempt(nonce, sender), memberID != 0 else { return .unexpected }
        attempt.replaces = memberID
        attempt.answer = .replaces
        attempt.scheduleRequest(at: now.boot)
        stage = .requesting(attempt)
        return nil
    }
}
