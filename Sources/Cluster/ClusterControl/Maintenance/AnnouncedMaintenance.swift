import ClusterModel
import Cryptography
import MeshBase

/// The restores, upgrades and token rotations that the machines have published.
struct AnnouncedMaintenance: Sendable {
    /// The nodes that have published an upgrade that is not over; the ledger bounds the count.
    private(set) var upgraders: Set<NodeID> = []
    /// The nodes that are stopping the servers for a restore.
    private(set) var stoppers: Set<NodeID> = []
    /// The nodes whose last restore request is for a completed restore.
    private var restorers: Set<NodeID> = []
    private var lastStep: (server: NodeID, at: BootInstant)?

    /// The server whose maintenance has made progress recently.
    func maintainer(at now: BootInstant) -> NodeID? {
        lastStep.flatMap { now - $0.at < ClusterTiming.bootLimit ? $0.server : nil }
    }

    /// - Parameter isLive: whether `server` is a voter that has just written the entry.
    mutating func note(
        key: String, value: [UInt8]?, of server: NodeID, at now: BootInstant, isLive: () -> Bool
    ) {
        if key == ClusterUpgradeRequest.key {
            let request = value.flatMap { try? ClusterUpgradeRequest(decoding: $0) }
            upgraders.remove(server)
            guard let request, request.phase != .over else {
                if lastStep?.server == server { lastStep = nil }
                return
            }
            upgraders.insert(server)
        }
        if key == RestoreKey.order {
            let phase = value.flatMap { try? ClusterRestoreRequest(decoding: $0) }?.phase
            if phase == .stop { stoppers.insert(server) } else { stoppers.remove(server) }
            let wasComplete = restorers.remove(server) != nil
            if phase == .restored { restorers.insert(server) }
            // The operator has discarded the restored history, so no datastore restarts for it.
            if wasComplete, phase == .cancelled {
                if lastStep?.server == server { lastStep = nil }
                return
            }
        }
        guard let value else { return }
        let role = key == ClusterFactKey.role ? try? RoleFact(decoding: value) : nil
        let isRestart = role.map { $0.rejectsServerToken && !$0.isReady } ?? false
        guard isRestart || key == RestoreKey.order || key == ClusterUpgradeRequest.key, isLive()
        else { return }
        lastStep = (server, now)
    }
}
