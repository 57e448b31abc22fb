import MeshBase

/// A step that removes a member or discards data. A remedy suggests one only as a last resort.
package enum DestructiveStep: Hashable, Sendable {
    /// `cluster remove`
    case remove
    /// `cluster rejoin`
    case rejoin
    /// `cluster restore --without`, for every absent server.
    case restoreWithoutUnreachable
    /// `cluster restore` on another server.
    case restoreElsewhere
    /// `cluster restore SNAPSHOT`
    case restoreSnapshot
    /// The datastore's own procedure for a lost quorum.
    case manualRecovery
}

/// The one place that decides whether a finding may advise a destructive step. None does while the
/// member list may be outdated, or while a machine involved may still be starting.
extension ClusterHealthState {
    func lastResort(for finding: ClusterFinding) -> DestructiveStep? {
        switch finding.issue {
        case .quorumLost:
            let isAnyBooting = unreachableServers.contains(where: mayBeBooting)
            guard isMemberListReliable, isMajorityUnreachable, !unreachableServers.isEmpty,
                !isAnyBooting
            else {
                return nil
            }
            return isRestorable ? .restoreWithoutUnreachable : .manualRecovery
        case .serverAbsent, .agentAbsent:
            return canRemove && finding.machine.map(mayBeBooting) == false ? .remove : nil
        case .memberUnknown: return canRemove && !hasJustStarted ? .remove : nil
        case .memberRevoked: return canRemove ? .remove : nil
        case .serverFails, .notListed: return finding.isOwn ? ownRepair : nil
        case .serverListedAsAgent: return canRemove && !hasJustStarted ? .rejoin : nil
        case .starting, .leaving, .serverStalled, .agentFails, .joinFails, .foundingFails, .revoked,
            .serversMissing:
            return nil
        }
    }

    private var canRemove: Bool { isMemberListReliable && hasQuorum }

    private func mayBeBooting(_ node: NodeID) -> Bool { machines[node]?.mayBeBooting ?? false }

    private var ownRepair: DestructiveStep? {
        if othersHaveQuorum { return isCrashLooping || isOutageLong ? .rejoin : nil }
        guard isCrashLooping, isRestorable, unreachableServers.isEmpty else { return nil }
        if voters.map(\.node) == [node] { return .restoreSnapshot }
        return isOutageLong && isMemberListReliable ? .restoreElsewhere : nil
    }
}
