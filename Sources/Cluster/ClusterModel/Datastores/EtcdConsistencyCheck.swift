import MeshBase

/// One member's hash of its keys and their history between two revisions.
package struct EtcdHash: Hashable, Sendable {
    package var revision: UInt64
    package var compactedRevision: UInt64
    package var value: UInt64

    package init(revision: UInt64, compactedRevision: UInt64, value: UInt64) {
        self.revision = revision
        self.compactedRevision = compactedRevision
        self.value = value
    }

    package func isComparable(with other: EtcdHash) -> Bool {
        revision == other.revision && compactedRevision == other.compactedRevision
    }
}

/// Decides when a server compares its etcd data with that of the others, and what the hashes prove.
///
/// etcd has no checksums for stored values. Its own check at the start passes if no peer is
/// reachable yet, and its periodic check stops the whole cluster for one damaged member.
package struct EtcdConsistencyCheck: Sendable {
    package enum Verdict: Hashable, Sendable {
        /// A majority of the voters responded, and all have this server's data.
        case consistent
        /// A majority of the voters has other data.
        case divergent
        /// Another voter has other data, and a majority has this server's.
        case othersDiverge
        /// The data differs, and no majority agrees.
        case undecided
        case unknown

        package var isMismatch: Bool { self != .consistent && self != .unknown }
    }

    private var dueAt: BootInstant?
    private var delay: Duration = Self.firstDelay
    private var last: (verdict: Verdict, at: BootInstant)?
    private var isAlarmRaised: Bool = false

    /// Leaves the first probes after a start undisturbed.
    private static let firstDelay: Duration = .seconds(10)
    /// Another server's repair ends a mismatch, and the finding must end with it.
    private static let mismatchInterval: Duration = .seconds(60)
    /// Each comparison reads every member's database.
    private static let interval: Duration = .seconds(12 * 3_600)

    package init() {}

    package var lastVerdict: Verdict { last?.verdict ?? .unknown }

    /// A new alarm outdates the last verdict. Its remedy depends on the next, so that is due at once.
    package mutating func noteAlarm(isRaised: Bool, at now: BootInstant) {
        if isRaised, !isAlarmRaised {
            last = nil
            dueAt = now
            delay = Self.firstDelay
        }
        isAlarmRaised = isRaised
    }

    /// Call this while etcd has a leader. The first call starts the wait.
    package mutating func isDue(at now: BootInstant) -> Bool {
        let time = dueAt ?? now + delay
        dueAt = time
        return now >= time
    }

    package mutating func note(_ verdict: Verdict, at now: BootInstant) {
        let limit = verdict.isMismatch || isAlarmRaised ? Self.mismatchInterval : Self.interval
        dueAt = now + (verdict == .consistent ? limit : delay)
        delay = verdict == .consistent ? Self.firstDelay : min(delay * 2, limit)
        last = (verdict, now)
    }

    /// A mismatch that is too recent to be checked again for a server that wants to join.
    package func hasRecentMismatch(at now: BootInstant) -> Bool {
        last.map { $0.verdict.isMismatch && now - $0.at < Self.firstDelay } ?? false
    }

    /// - Parameter others: the hashes of the other voters that responded.
    package static func verdict(own: EtcdHash, others: [EtcdHash], voters: Int) -> Verdict {
        let values = (others + [own]).filter(own.isComparable).map(\.value)
        let majority = values.first { value in
            Majority(values.count { $0 == value }, of: voters).isMet
        }
        let isUniform = values.allSatisfy { $0 == own.value }
        guard let majority else { return isUniform ? .unknown : .undecided }
        return majority != own.value ? .divergent : isUniform ? .consistent : .othersDiverge
    }
}
