import AdminLog
import MeshBase

/// Decides when the admin log may discard history, and reports history that no command has discarded.
extension Node {
    /// After a start, ephemeral members have this long to reappear.
    private static let rediscoveryTime: Duration = .seconds(120)

    package var checkpointScope: CheckpointScope {
        let all = trustReport.members
        let hasSettled = context.now.boot - joins.startedAt >= Self.rediscoveryTime
        let confirmed = all.filter {
            hasSettled && $0.confirmedDigest == adminLog.state.digest
                && ($0.id == id || members[$0.id]?.isPresent == true)
        }
        return CheckpointScope(
            members: Dictionary(all.map { ($0.id, $0.credential) }) { $1 },
            confirmed: Set(confirmed.map(\.id)))
    }

    var historyFindings: [Diagnostic] {
        let log = adminLog.state
        guard !log.entries.isEmpty, let (key, savings) = largestSavings,
            savings >= AdminLimits.overdueSavings
        else { return [] }
        let command = Remedy.Action.admin(.checkpoint)
        let condition =
            "if you have " + (key == log.owner ? "the owner key" : "admin key \(key.short)")
        return [
            Diagnostic(
                .adminLogHistory,
                "the admin log has about \(savings / 1_024) KiB of history, which every new machine "
                    + "must download", remedy: Remedy(command, condition))
        ]
    }

    /// Of two keys that free the same space, the admin's comes first, because the owner's may be offline.
    private var largestSavings: (key: NodeID, savings: Int)? {
        let (log, scope) = (adminLog.state, checkpointScope)
        return (log.admins.sorted() + [log.owner]).compactMap { key in
            log.proposeCheckpoint(by: key, scope, at: context.now.wall).map { (key, $0.savings) }
        }.max { $0.1 < $1.1 }
    }
}
