import AdminLog
import MeshBase

/// Decides when the admin log may discard history.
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

}
