import MeshBase
import NetAddress
import PathDiscovery

// Handles copies of an identity (docs/development/decisions/0014-copies-of-an-identity.md):
//     1. A node with stored keys starts quiet, sends claims, and defers votes and its datastore.
//     2. On the same hardware and address it contacts members at once, otherwise a second later.
//     3. If no twin outranks it, the check ends and the cluster component resumes.
//     4. If a twin ever outranks it, it concedes, and the interpreter replaces the identity.
extension Node {
    /// The twin to which this node has given up its identity. The interpreter must then stop the
    /// datastore, move the state aside and start a node with new keys.
    package var concededTo: Twin? {
        if case .conceded(let twin) = identityCheck.phase { twin } else { nil }
    }

    var identityCheckEnd: BootInstant? {
        guard identityCheck.phase == .checking else { return nil }
        return identityCheck.end(hasRival: reachability.paths.hasRival)
    }

    /// Runs before any other step of the start.
    mutating func beginIdentityCheck() {
        let now = context.now.boot
        reachability.paths.seniority.hasClusterData = configuration.hasClusterData
        reachability.paths.seniority.isOnSameHardware =
            configuration.identityOrigin != .storedOnOtherHardware
        reachability.paths.seniority.knowsMembers =
            records.ledger.entries(bucket: LedgerBucket.members).contains { $0.owner != id }
        guard identityCheck.phase == .checking else {
            reachability.paths.seniority.activeSince = now
            return
        }
        reachability.paths.quietUntil = now + PathFinder.quietTime
        cluster.beginHold()
    }

    /// Searches for twins when the machine first has a network, which may be long after the start.
    mutating func searchForTwinsOnFirstNetwork() {
        guard configuration.identityOrigin != .generated, identityCheck.networkSince == nil else {
            return
        }
        let now = context.now.boot
        let addresses = reachability.announcedAddresses
        guard !addresses.isEmpty else {
            reachability.paths.quietUntil = nil
            return
        }
        let elsewhere = identityCheck.previousEndpoints.filter { !addresses.contains($0.ip) }
        let isAtSameAddress = elsewhere.count < identityCheck.previousEndpoints.count
        identityCheck.networkSince = now
        identityCheck.isOrdinaryStart = isAtSameAddress && configuration.identityOrigin == .stored
        reachability.paths.seniority.isAtSameAddress = isAtSameAddress
        let staysQuiet = !identityCheck.isOrdinaryStart && reachability.connected.isEmpty
        reachability.paths.quietUntil = staysQuiet ? now + PathFinder.quietTime : nil
        reachability.paths.searchForTwins(
            at: elsewhere, until: identityCheckEnd ?? now + PathFinder.quietTime, now: now)
    }

    /// Runs after every input.
    mutating func advanceIdentityCheck(at now: Now, into actions: inout [NodeAction]) {
        if reachability.paths.hasTwinEvents {
            for event in reachability.paths.takeTwinEvents() where concededTo == nil {
                step(at: now, into: &actions) { $0.handle(event) }
            }
        }
        if let end = identityCheckEnd, end <= now.boot {
            identityCheck.phase = .passed
            reachability.paths.seniority.activeSince = now.boot
            step(at: now, into: &actions) { $0.cluster.endHold(&$0.context) }
            step(at: now, into: &actions) { $0.publishSite() }
        }
        if reachability.paths.seniority.connectedSince == nil, identityCheck.phase == .passed,
            !reachability.connected.isEmpty
        {
            reachability.paths.seniority.knowsMembers = true
            reachability.paths.seniority.connectedSince = now.boot
        }
    }

    private mutating func handle(_ event: TwinEvent) {
        switch event {
        case .outranked(let twin):
            concede(to: twin)
        case .cannotConcede(let twin) where identityCheck.phase == .checking:
            concede(to: twin)
        case .cannotConcede(let twin):
            let isNew = identityCheck.unresolvedTwin == nil
            identityCheck.unresolvedTwin = twin
            if isNew, let twinWarning { context.log(.error, twinWarning) }
        case .conceded(let twin):
            identityCheck.unresolvedTwin = nil
            context.log(
                .notice,
                "\(describe(twin)) started from a copy of this machine's state; this machine keeps "
                    + "its identity, and the copy gets a new one")
        case .memberCopyConceded(let member, let addresses):
            reconnect(member, at: addresses)
        }
    }

    /// Sends no leave message, because members would attribute it to the twin.
    private mutating func concede(to twin: Twin) {
        identityCheck.phase = .conceded(to: twin)
        context.log(
            .warning,
            "\(describe(twin)) already runs with this machine's identity \(id.short); this "
                + "machine is a copy and restarts with a new identity")
        var results: [PathAction] = []
        reachability.paths.announceConcession(
            to: reachability.members.sorted(), at: context.now.boot, random: &context.random,
            into: &results)
        reachability.apply(results, &context)
        membership.dropAllSessions(&context)
    }

    /// Drops the paths and sessions that may point to a member's copy, and rediscovers the member.
    private mutating func reconnect(_ member: NodeID, at addresses: [SocketAddress]) {
        guard let certificate = members[member]?.certificate else { return }
        reachability.forget(member, &context)
        reachability.admit(certificate)
        membership.resetTunnel(with: member, &context)
        reachability.search(for: member, at: addresses, isForced: true, &context)
    }

    var twinWarning: String? {
        identityCheck.unresolvedTwin.map {
            "\(describe($0)) runs an earlier release with a copy of this machine's identity: "
                + "upgrade edgevpn-swift on that machine and restart its node, which then gets a "
                + "new identity"
        }
    }

    private func describe(_ twin: Twin) -> String {
        let address = reachability.paths.remote(of: twin.address).ip
        let name = MachineRecord.isValidHostname(twin.hostname) ? "\(twin.hostname), " : ""
        return "another machine (\(name)reached via \(address))"
    }
}
