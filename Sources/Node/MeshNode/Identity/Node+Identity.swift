import Ledger
import MeshBase
import NetAddress
import PathDiscovery

/// Applies the results of the ``IdentityCheck`` to the other components.
extension Node {
    mutating func searchForClones() {
        guard identityCheck.awaitsNetwork else { return }
        identityCheck.networkChanged(reachability.announcedAddresses, at: context.now.boot)
        reachability.searchForClones(identityCheck, at: context.now.boot)
    }

    mutating func advanceIdentityCheck() {
        let now = context.now.boot
        for event in reachability.paths.takeCloneEvents() {
            guard supersededBy == nil else { return }
            identityCheck.handle(event, as: id, reachability.paths, &context)
            if supersededBy != nil {
                // No leave message is sent, because members would attribute it to the clone.
                reachability.announceConcession(to: members.keys.sorted(), &context)
                peering.dropAllSessions()
            } else if case .memberCopyConceded(let member, let addresses) = event {
                reconnect(to: member, at: addresses)
            }
        }
        if identityCheck.passIfDue(reachability.paths, at: now) {
            reachability.paths.seniority.activeSince = now
            cluster.endHold(&context)
        }
        if reachability.paths.seniority.connectedSince == nil, identityCheck.phase == .passed,
            !peering.connected.isEmpty
        {
            reachability.paths.seniority.knowsMembers = true
            reachability.paths.seniority.connectedSince = now
        }
    }

    /// Replaces a member's paths and sessions, which may point to its copy.
    private mutating func reconnect(to member: NodeID, at addresses: [SocketAddress]) {
        guard let certificate = members[member]?.certificate else { return }
        reachability.forget(member, &context)
        reachability.acceptMessages(of: certificate)
        peering.resetTunnel(with: member, &context)
        reachability.search(for: member, at: addresses, isForced: true, &context)
    }
}

extension Reachability {
    /// Sets the rank of this node among its clones. Runs before any other step of the start.
    mutating func beginIdentityCheck(
        _ check: IdentityCheck, _ configuration: NodeParameters, _ ledger: LedgerState,
        at now: BootInstant
    ) {
        paths.seniority.hasClusterData = configuration.hasClusterData
        paths.seniority.isOnSameHardware = check.origin != .storedOnOtherHardware
        paths.seniority.knowsMembers = ledger.entries(bucket: LedgerBucket.members).contains {
            $0.owner != configuration.identity.node
        }
        if check.phase == .checking {
            paths.quietUntil = now + PathFinder.quietTime
        } else {
            paths.seniority.activeSince = now
        }
    }

    fileprivate mutating func searchForClones(_ check: IdentityCheck, at now: BootInstant) {
        let addresses = announcedAddresses
        guard !addresses.isEmpty else { return paths.quietUntil = nil }
        paths.seniority.isAtSameAddress = check.isAtSameAddress(addresses)
        paths.quietUntil = !check.isOrdinaryStart && isIsolated ? now + PathFinder.quietTime : nil
        let elsewhere = check.previousEndpoints.filter { !addresses.contains($0.ip) }
        let end = check.deadline(paths) ?? now + PathFinder.quietTime
        paths.searchForClones(at: elsewhere, until: end, now: now)
    }

    fileprivate mutating func announceConcession(
        to members: [NodeID], _ context: inout StepContext
    ) {
        let results = context.run { paths.announceConcession(to: members, &$0) }
        apply(results, &context)
    }
}
