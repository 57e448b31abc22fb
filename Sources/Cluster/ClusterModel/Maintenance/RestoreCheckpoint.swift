import MeshBase

/// The persisted state of the last restore that involved this machine, so that it can resume or
/// roll back after a crash at any step.
package struct RestoreCheckpoint: Codable, Hashable, Sendable {
    package enum Stage: String, Codable, Hashable, Sendable {
        /// This machine is restoring: the other servers are stopping, and its data is untouched.
        case stopping
        /// This machine is restoring, and its data may be partly overwritten.
        case resetting
        /// This machine completed the restore.
        case restored
        /// The local datastore is stopped for another machine's restore.
        case held
        /// The local data was archived in order to join the restored cluster.
        case joined
        /// The restore was canceled, and this machine resumed with its own data.
        case resumed
    }

    package var number: UInt32
    package var restorer: NodeID
    package var stage: Stage
    /// The snapshot's path; empty when restoring from the machine's current data.
    package var snapshot = ""
    /// The servers that the operator declared to be stopped or lost.
    package var excluded: [String] = []
    /// See ``ClusterRestoreRequest/Origin/branchIndex``.
    package var branchIndex: UInt64 = 0
    package var branchTerm: UInt64 = .max

    package init(
        number: UInt32, restorer: NodeID, stage: Stage, snapshot: String = "",
        excluded: [String] = []
    ) {
        self.number = number
        self.restorer = restorer
        self.stage = stage
        self.snapshot = snapshot
        self.excluded = excluded
    }

    /// Human-readable `key=value` lines.
    package var text: String {
        """
        number=\(number)
        restorer=\(restorer)
        stage=\(stage.rawValue)
        excluded=\(excluded.joined(separator: ","))
        snapshot=\(snapshot)
        branch=\(branchIndex)
        term=\(branchTerm)

        """
    }

    /// Returns `nil` for malformed text. Ignores unknown keys from later releases.
    package init?(_ text: String) {
        var fields: [Substring: Substring] = [:]
        for line in text.split(separator: "\n") {
            guard let equals = line.firstIndex(of: "=") else { continue }
            fields[line[..<equals]] = line[line.index(after: equals)...]
        }
        guard let number = fields["number"].flatMap({ UInt32($0) }),
            let restorer = fields["restorer"].flatMap({ Bytes32(hex: $0) }),
            let stage = fields["stage"].flatMap({ Stage(rawValue: String($0)) })
        else { return nil }
        self.init(
            number: number, restorer: NodeID(restorer), stage: stage,
            snapshot: fields["snapshot"].map(String.init) ?? "",
            excluded: (fields["excluded"] ?? "").split(separator: ",").map(String.init))
        branchIndex = fields["branch"].flatMap { UInt64($0) } ?? 0
        branchTerm = fields["term"].flatMap { UInt64($0) } ?? .max
    }
}

/// A server's next step in another machine's restore.
package enum RestoreStep: Hashable, Sendable {
    case ignore
    /// Stop the datastore, keep it stopped and acknowledge, even if it was stopped before a
    /// restart.
    case hold
    /// This server stopped for the restore: archive the local data and join.
    case join
    /// The restore went on without this server: join only if that loses nothing.
    case compare
    /// The restore was canceled: resume with the local data.
    case resume

    /// Returns the step to take for `order`.
    ///
    /// Restore numbers only increase, so no request is handled twice. A machine in the middle of
    /// its own reset obeys only a completed restore.
    ///
    /// - Parameters:
    ///   - owner: the node that published the request.
    ///   - note: this machine's persisted state.
    ///   - cluster: the cluster whose data is on this machine; `nil` for an agent or an empty
    ///     machine.
    ///   - history: the history of that data, if it is known.
    package static func next(
        _ order: ClusterRestoreRequest, of owner: NodeID, note: RestoreCheckpoint?, node: NodeID,
        cluster: ClusterIdentity?, history: LocalHistory? = nil
    ) -> RestoreStep {
        guard owner != node, order.members.contains(node), order.cluster == cluster else {
            return .ignore
        }
        let known = note?.number ?? 0
        if order.number == known, owner == note?.restorer {
            guard note?.stage == .held else { return .ignore }
            return switch order.phase {
            case .stop: .hold
            case .restored: .join
            case .cancelled: .resume
            }
        }
        guard order.number > known else { return .ignore }
        // The cancellation of an earlier attempt may never arrive, because the next request replaces
        // it. A hold for that attempt is no consent to this one.
        let isHeld = note?.stage == .held && owner == note?.restorer
        // An attempt that resumes an interrupted reset can report the new history as its parent.
        let isOtherHistory = !isHeld && order.origin?.isForeign(to: history) == true
        let isAsked = order.origin?.excluded.contains(node) != true && !isOtherHistory
        return switch order.phase {
        case .stop: note?.stage != .resetting && isAsked ? .hold : .ignore
        case .restored: .compare
        case .cancelled: isHeld ? .resume : .ignore
        }
    }
}
