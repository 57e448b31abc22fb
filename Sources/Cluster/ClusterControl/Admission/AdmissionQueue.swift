import ClusterModel
import MeshBase

/// Join requests pending at this server, which are served one at a time.
struct AdmissionQueue: Hashable, Sendable {
    /// One entry per joiner, in FIFO order.
    var queue: [Admission] = []
    /// Issued grants, cached so that a retransmitted request gets the same response.
    var grants: [IssuedGrant] = []
    /// Pending removals, with the same limit as `queue`. Dropped requests are retransmitted.
    var pendingRemovals: [RemovalRequest] = []
    /// The latest finished removals. A late copy of such a request must not remove a machine
    /// that has rejoined since.
    var completedRemovals: [RequestHistory] = []
    /// Rate-limits removals: each spawns processes and writes to the datastore, and any member
    /// can request one.
    var removals = RateLimit()
    /// The next transfer of the leadership. Further requests are retransmitted.
    var handover: LeaderMove?
    var handovers = RateLimit()
    /// Since when a free server slot has been held for a better-placed machine.
    var slotHeldSince: BootInstant?

    /// The nonces of each joiner in the order of their first arrival, least recent joiner first.
    var requestHistories: [RequestHistory] = []

    struct RequestHistory: Hashable, Sendable {
        var joiner: NodeID
        var nonces: [[UInt8]]
    }

    /// Only a few machines join at once. The others retry after a few seconds.
    static let queueLimit = 8
    /// Enough to decommission a rack at once; after that, one removal per interval.
    static let removalBurst = 64
    static let removalInterval = Duration.seconds(5)
    /// 16 grants of at most 9 KB, for two minutes each.
    static let grantLimit = 16
    /// Up to 64 machines may join while a delayed frame is in flight, but not 1,000.
    static let requestHistoryLimit = 64
    /// A joiner generates a new nonce each time it returns to a server.
    static let nonceLimit = 8

    var expiry: BootInstant? { grants.map { $0.expires }.min() }

    /// Dequeues the next removal if the rate limit allows. Retransmissions trigger the next
    /// check.
    mutating func dequeueRemoval(at now: BootInstant) -> RemovalRequest? {
        guard !pendingRemovals.isEmpty,
            removals.spend(at: now, interval: Self.removalInterval, burst: Self.removalBurst)
        else { return nil }
        return pendingRemovals.removeFirst()
    }

    /// Whether the joiner has since sent a newer nonce. A delayed request must not be served,
    /// because the joiner would reject the response.
    func isStale(_ nonce: [UInt8], of joiner: NodeID) -> Bool {
        guard let visit = requestHistories.first(where: { $0.joiner == joiner }) else {
            return false
        }
        return visit.nonces.contains(nonce) && visit.nonces.last != nonce
    }

    mutating func recordJoinRequest(_ nonce: [UInt8], of joiner: NodeID) {
        let known = requestHistories.firstIndex { $0.joiner == joiner }
        var visit =
            known.map { requestHistories.remove(at: $0) }
            ?? RequestHistory(joiner: joiner, nonces: [])
        if visit.nonces.last != nonce { visit.nonces.append(nonce) }
        if visit.nonces.count > AdmissionQueue.nonceLimit { visit.nonces.removeFirst() }
        requestHistories.append(visit)
        if requestHistories.count > AdmissionQueue.requestHistoryLimit {
            requestHistories.removeFirst()
        }
    }

    mutating func expire(at instant: BootInstant) {
        grants.removeAll { $0.expires <= instant }
    }
}

struct IssuedGrant: Hashable, Sendable {
    var joiner: NodeID
    var nonce: [UInt8]
    var parts: [GrantPart]
    var expires: BootInstant
}

extension AdmissionQueue {
    /// Queues a request, or responds immediately.
    mutating func take(
        _ request: JoinRequest, from peer: ClusterPeer, members: MemberView, pending: HostCommand?,
        _ context: inout ClusterContext
    ) -> ClusterDropReason? {
        let nonce = request.nonce
        guard case .running(let cluster, .server) = members.stage, members.isReadyServer else {
            answer(peer.id, .wait(nonce: nonce, .notServing), &context)
            return nil
        }
        guard request.cluster == cluster else {
            answer(peer.id, .refusal(nonce: nonce, .wrongCluster), &context)
            return nil
        }
        guard !isStale(nonce, of: peer.id) else { return .unexpected }
        guard !members.isNameContested(of: peer) else { return .contestedName }
        let preference: RolePreference
        switch peer.permitted(request.preference) {
        case .success(let permitted): preference = permitted
        case .failure(let reason):
            queue.removeAll { $0.joiner.node == peer.id }
            answer(peer.id, .refusal(nonce: nonce, reason), &context)
            return nil
        }
        recordJoinRequest(nonce, of: peer.id)
        if let grant = grants.first(where: { $0.joiner == peer.id && $0.nonce == nonce }) {
            sendGrant(grant, &context)
            return nil
        }
        guard let joiner = members.mesh.identity(of: peer) else {
            answer(peer.id, .wait(nonce: nonce, .addressUnsettled), &context)
            return nil
        }
        if case .admit(let current) = pending, current.joiner.node == peer.id {
            // Without a response, the joiner changes its nonce and then rejects the late result.
            answer(peer.id, .wait(nonce: nonce, .busy), &context)
            return nil
        }
        var admission = Admission(
            nonce: nonce, joiner: joiner, joinerKey: peer.staticKey,
            request: request.signingRequest,
            preference: preference,
            serverLimit: members.mesh.wantedServers, replaces: request.replaces,
            cluster: cluster)
        admission.acceptsNodeName = request.acceptsNodeName
        admission.hasUniqueHostname = members.mesh.hasUniqueHostname(peer, at: context.now.boot)
        for predecessor in peer.predecessors {
            let names = members.datastoreNames(of: predecessor)
            admission.predecessors.formUnion(names)
            if let former = members.mesh.peers[predecessor],
                members.mesh.mayBeAlive(
                    former, gracePeriod: ClusterTiming.detectionLimit, at: context.now.boot)
            {
                admission.livePredecessors.formUnion(names)
            }
        }
        if let index = queue.firstIndex(where: { $0.joiner.node == peer.id }) {
            queue[index] = admission
            answer(peer.id, .wait(nonce: nonce, .busy), &context)
        } else if queue.count < AdmissionQueue.queueLimit {
            queue.append(admission)
        } else {
            answer(peer.id, .wait(nonce: nonce, .busy), &context)
        }
        return nil
    }

    /// Handles the host's result for one admission or removal.
    /// - Returns: whether the datastore's membership changed.
    mutating func finish(_ report: HostReport, _ context: inout ClusterContext) -> Bool {
        switch report {
        case .admitted(let joiner, let nonce, let role, let sealed):
            guard let parts = grantParts(sealed, nonce: nonce, role: role) else {
                answer(joiner, .refusal(nonce: nonce, .badRequest), &context)
                return false
            }
            let grant = IssuedGrant(
                joiner: joiner, nonce: nonce, parts: parts,
                expires: context.now.boot + ClusterTiming.grantLifetime)
            grants.removeAll { $0.joiner == joiner }
            if grants.count == AdmissionQueue.grantLimit {
                grants.removeFirst()
            }
            grants.append(grant)
            if role == .server { slotHeldSince = nil }
            sendGrant(grant, &context)
            return true
        case .postponed(let joiner, let nonce, let reason):
            answer(joiner, .wait(nonce: nonce, reason), &context)
        case .refused(let joiner, let nonce, let reason):
            answer(joiner, .refusal(nonce: nonce, reason), &context)
        case .mustConfirm(let joiner, let nonce, let memberID):
            answer(joiner, .confirm(nonce: nonce, memberID: memberID), &context)
        case .expelled(let leaver, let nonce):
            completedRemovals.append(.init(joiner: leaver, nonces: [nonce]))
            completedRemovals = completedRemovals.suffix(
                AdmissionQueue.requestHistoryLimit)
            answer(leaver, .left(nonce: nonce), &context)
            return true
        default: break
        }
        return false
    }

    private func sendGrant(_ grant: IssuedGrant, _ context: inout ClusterContext) {
        for part in grant.parts { answer(grant.joiner, .part(part), &context) }
    }

    func answer(_ node: NodeID, _ message: JoinMessage, _ context: inout ClusterContext) {
        context.act(.send(to: node, message.encoded))
    }
}
