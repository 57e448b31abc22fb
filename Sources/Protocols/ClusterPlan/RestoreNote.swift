import MeshBase

/// What a machine remembers on its disk of the last restore that it had to do with, so that a crash
/// at any step leads on or back.
package struct RestoreNote: Hashable, Sendable {
    package enum Stage: String, Hashable, Sendable {
        /// This machine restores: others stop, its own data is as it was.
        case stopping
        /// This machine restores: its data may be half of each.
        case resetting
        /// Done, by this machine.
        case restored
        /// This machine's datastore is stopped for another one's restore.
        case held
        /// This machine's data was set aside for the restored cluster's.
        case joined
        /// Nothing was restored, and this machine went on with its data.
        case resumed
    }

    package var number: UInt32
    package var restorer: NodeID
    package var stage: Stage
    /// The snapshot's path; empty for the data of the restoring machine.
    package var snapshot = ""
    /// The servers that the operator declared to be stopped or lost.
    package var excluded: [String] = []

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

    /// Lines of `key=value`, readable for a person.
    package var text: String {
        """
        number=\(number)
        restorer=\(restorer)
        stage=\(stage.rawValue)
        excluded=\(excluded.joined(separator: ","))
        snapshot=\(snapshot)

        """
    }

    /// `nil` for anything else; lines of later releases are passed over.
    package init?(_ text: String) {
        var fields: [Substring: Substring] = [:]
        for line in text.split(separator: "\n") {
            guard let equals = line.firstIndex(of: "=") else { continue }
            fields[line[..<equals]] = line[line.index(after: equals)...]
        }
        guard let number = fields["number"].flatMap({ UInt32($0) }),
            let restorer = fields["restorer"].flatMap({ [UInt8](hex: $0) })
                .flatMap({ Bytes32($0) }),
            let stage = fields["stage"].flatMap({ Stage(rawValue: String($0)) })
        else { return nil }
        self.init(
            number: number, restorer: NodeID(restorer), stage: stage,
            snapshot: fields["snapshot"].map(String.init) ?? "",
            excluded: (fields["excluded"] ?? "").split(separator: ",").map(String.init))
    }
}

/// What a server does about another machine's order.
package enum RestoreStep: Hashable, Sendable {
    case ignore
    /// Stop the datastore, keep it stopped, and answer; also when it was stopped before a restart.
    case hold
    /// Its data is older than the cluster's: set it aside and join.
    case join
    /// Nothing was restored: go on with the data.
    case resume

    /// - Parameters:
    ///   - owner: who published the order.
    ///   - note: what this machine remembers.
    ///   - cluster: the one whose data is on this machine; `nil` for an agent or an empty machine.
    ///
    /// Numbers only grow, so what was dealt with once is not dealt with again, and of two restores
    /// that begin at the same moment neither stops the other: both notice and cancel. A machine in the
    /// middle of its own reset obeys a finished restore only.
    package static func next(
        _ order: RestoreOrder, of owner: NodeID, note: RestoreNote?, node: NodeID,
        cluster: ClusterIdentity?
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
        return switch order.phase {
        case .stop: note?.stage == .resetting ? .ignore : .hold
        case .restored: .join
        // What held this machine for an earlier one is over as well.
        case .cancelled: note?.stage == .held && owner == note?.restorer ? .resume : .ignore
        }
    }
}
