import MeshBase

/// The state of the datastore on this machine.
package enum LocalCondition: Hashable, Sendable {
    /// The datastore responded since it last started, with this machine as a member. A machine
    /// without a datastore also has this condition.
    case working
    /// The datastore has neither responded nor failed yet.
    case starting
    case failing
    /// The datastore responds, but this server is not one of its voting members.
    case unlisted
    case leaving
}

extension ClusterCoordinator {
    /// A period during which the datastore on this machine should work and does not.
    struct Outage: Hashable, Sendable {
        var since: BootInstant
        /// Exits and failed starts, counted up to ``ClusterTiming/crashLoopCount``.
        var failures = 0
        var othersHaveQuorum: Bool

        var isCrashLoop: Bool { failures == ClusterTiming.crashLoopCount }

        mutating func noteFailure() { failures = min(failures + 1, ClusterTiming.crashLoopCount) }

        func isLong(at now: BootInstant) -> Bool { now - since >= ClusterTiming.bootLimit }
    }

    /// Whether the last probe since the datastore started found it working, with this machine in it.
    var isServing: Bool {
        guard case .running(_, let role) = stage else { return false }
        return role == .server ? isReadyServer : observed.last?.isHealthy == true
    }

    func condition(at now: BootInstant) -> LocalCondition {
        switch stage {
        case .running, .restarting:
            guard let last = observed.last else {
                let hasFailed = outage.map { $0.failures > 0 || $0.isLong(at: now) } ?? false
                return hasFailed ? .failing : .starting
            }
            guard last.isHealthy, answers(at: now) else { return .failing }
            return isServing ? .working : .unlisted
        case .leaving: return .leaving
        case .inspecting, .empty, .founding, .halted, .requesting, .starting, .archivingData,
            .retired, .alarmed:
            return .working
        }
    }

    /// Tracks the outage, and retracts a "ready" fact that this run has not confirmed.
    mutating func updateReadiness(at now: BootInstant, into actions: inout [ClusterAction]) {
        guard !isServing else {
            outage = nil
            return
        }
        if roleFacts[configuration.node]?.isReady == true { publishNotReady(into: &actions) }
        guard ownRole != nil else {
            outage = nil
            return
        }
        // No datastore works without a quorum, so failures count afresh when the quorum returns.
        let hasQuorum = othersHaveQuorum
        if outage?.othersHaveQuorum != hasQuorum {
            outage = Outage(since: now, othersHaveQuorum: hasQuorum)
        }
    }
}
