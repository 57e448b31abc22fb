import MeshBase
import NetAddress

extension ClusterCoordinator {
    /// The state of a join, which contacts one server at a time.
    struct JoinAttempt: Hashable, Sendable {
        var cluster: ClusterIdentity
        var identity: HostIdentity?
        var signingRequest: [UInt8]?
        var target: NodeID?
        /// Servers that did not admit this node, in the order tried. The list resets after the last
        /// one.
        var tried: [NodeID] = []
        var nonce: [UInt8] = []
        var replaces: UInt64 = 0
        var sendAt: BootInstant?
        var giveUpAt: BootInstant?
        var role: DatastoreRole?
        var parts: [[UInt8]?] = []
        var answer = Answer.none

        init(cluster: ClusterIdentity) {
            self.cluster = cluster
        }

        /// The last server's response, or why no request was sent.
        enum Answer: Hashable, Sendable {
            case none
            case noServer
            case wait(PostponeReason)
            case refused(JoinRejectionReason)
            /// This machine's previous member is being removed first.
            case replaces

            var text: String {
                switch self {
                case .none: "requesting to join through a server"
                case .noServer: "no ready server is reachable"
                case .wait(let reason): reason.text
                case .refused(let reason): reason.text
                case .replaces: "replacing this machine's previous member"
                }
            }
        }

        var sealedGrant: [UInt8]? {
            let known = parts.compactMap { $0 }
            guard !known.isEmpty, known.count == parts.count else { return nil }
            return known.flatMap { $0 }
        }

        /// Drops the current server. Its nonce, and therefore any grant from it, becomes invalid.
        mutating func leaveTarget() {
            if let target { tried.append(target) }
            target = nil
            parts = []
            role = nil
            replaces = 0
            sendAt = nil
            giveUpAt = nil
        }
    }

    mutating func advanceRequest(
        _ current: JoinAttempt, at now: Now, random: inout SeededGenerator,
        into actions: inout [ClusterAction]
    ) {
        guard founding.readyCluster == current.cluster else {
            enter(.empty, at: now)
            advance(at: now, random: &random, into: &actions)
            return
        }
        guard pending == nil, notBefore == nil else { return }
        var attempt = current
        defer { if case .requesting = stage { stage = .requesting(attempt) } }
        guard let identity = hostIdentity else {
            attempt.leaveTarget()
            attempt.answer = .wait(.addressUnsettled)
            return
        }
        if attempt.identity != identity || attempt.signingRequest == nil {
            attempt.leaveTarget()
            attempt.identity = identity
            attempt.signingRequest = nil
            order(.makeRequest(identity), at: now, into: &actions)
            return
        }
        if let sealed = attempt.sealedGrant, let role = attempt.role {
            start(attempt, sealed: sealed, role: role, identity, at: now, into: &actions)
            return
        }
        if let target = attempt.target {
            let isSilent = attempt.giveUpAt.map { $0 <= now.boot } ?? true
            if isSilent || !contactableServers(in: attempt.cluster).contains(target) {
                attempt.leaveTarget()
            }
        }
        if attempt.target == nil {
            guard let next = nextServer(for: &attempt) else {
                attempt.answer = .noServer
                return
            }
            attempt.target = next
            attempt.nonce = random.bytes(JoinMessage.nonceCount)
            attempt.sendAt = now.boot
            attempt.giveUpAt = now.boot + ClusterTiming.joinResponseTimeout
        }
        if let target = attempt.target, let sendAt = attempt.sendAt, sendAt <= now.boot {
            attempt.sendAt = now.boot + ClusterTiming.requestInterval
            let request = JoinRequest(
                nonce: attempt.nonce, cluster: attempt.cluster, preference: configuration.role,
                replaces: attempt.replaces, signingRequest: attempt.signingRequest ?? [])
            actions.append(.send(to: target, JoinMessage.request(request).encoded))
        }
    }

    private mutating func start(
        _ attempt: JoinAttempt, sealed: [UInt8], role: DatastoreRole, _ identity: HostIdentity,
        at now: Now, into actions: inout [ClusterAction]
    ) {
        let delivery = GrantDelivery(
            sealed: sealed, nonce: attempt.nonce, identity: identity, cluster: attempt.cluster,
            facts: founding.facts)
        enter(.starting(attempt.cluster, role), at: now)
        let command: HostCommand =
            role == .server ? .startJoined(delivery) : .startAgent(delivery)
        order(command, at: now, into: &actions)
    }

    /// Live servers that report ready, sorted by node ID. Uses local state for this node.
    private func readyServers(of cluster: ClusterIdentity) -> [NodeID] {
        let others = roleFacts.filter { node, fact in
            node != configuration.node && fact.cluster == cluster && fact.role == .server
                && fact.isReady && peers[node]?.isAlive == true
        }
        return trustedServers(among: others.keys + (isReadyServer ? [configuration.node] : []))
    }

    /// The ready servers of the certified cluster. A server not seen since startup has only a
    /// stored fact, and is listed only if there is no other.
    package var readyServers: [NodeID] {
        let servers = founding.readyCluster.map(readyServers(of:)) ?? []
        let present = servers.filter { peers[$0]?.isPresent == true }
        return present.isEmpty ? servers : present
    }

    /// The other ready servers, plus the founder until it publishes a role, sorted by node ID.
    func contactableServers(in cluster: ClusterIdentity) -> [NodeID] {
        var servers = readyServers(of: cluster)
        if let owner = founding.owner, peers[owner]?.isAlive == true,
            roleFacts[owner]?.cluster != cluster
        {
            servers.append(owner)
        }
        return servers.filter { $0 != configuration.node }.sorted()
    }

    /// The IPv4 addresses of the servers to contact.
    var serverAddresses: [IPAddress] {
        (founding.readyCluster.map(contactableServers) ?? []).compactMap { peers[$0]?.ipv4 }
    }

    /// Prefers the founder, since admissions on different servers conflict, then goes by node ID.
    private func nextServer(for attempt: inout JoinAttempt) -> NodeID? {
        var servers = contactableServers(in: attempt.cluster)
        if let owner = founding.owner, let index = servers.firstIndex(of: owner) {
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

    mutating func take(_ part: GrantPart, from sender: NodeID) -> ClusterDropReason? {
        guard var attempt = attempt(part.nonce, sender) else { return .unexpected }
        let matchesRolePreference =
            switch configuration.role {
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
        if reason == .notServing {
            attempt.leaveTarget()
            stage = .requesting(attempt)
            notBefore = now.boot + random.duration(in: ClusterTiming.retryRange)
            return nil
        }
        let range = reason == .full ? ClusterTiming.fullRetryRange : ClusterTiming.retryRange
        let sendAt = now.boot + random.duration(in: range)
        attempt.sendAt = sendAt
        attempt.giveUpAt = sendAt + ClusterTiming.joinResponseTimeout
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
        _ nonce: [UInt8], _ memberID: UInt64, from sender: NodeID, at now: Now,
        random: inout SeededGenerator
    ) -> ClusterDropReason? {
        guard var attempt = attempt(nonce, sender), memberID != 0 else { return .unexpected }
        attempt.replaces = memberID
        attempt.answer = .replaces
        attempt.sendAt = now.boot
        attempt.giveUpAt = now.boot + ClusterTiming.joinResponseTimeout
        stage = .requesting(attempt)
        return nil
    }
}
