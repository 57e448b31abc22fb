import ClusterModel
import MeshBase

/// Peer liveness as observed since this node started. Stored facts and members that were never seen
/// describe an earlier time, so they never justify a removal.
extension MeshView {
    /// The latest period during which a machine was alive in the mesh.
    struct LivenessPeriod: Hashable, Sendable {
        var since: BootInstant
        /// `nil` while the machine is alive.
        var until: BootInstant?
    }

    func hasRun(for duration: Duration, at now: BootInstant) -> Bool {
        (startedAt ?? firstStepAt).map { now >= $0 + duration } ?? false
    }

    /// Whether `peer` may be alive. A peer not yet seen counts as alive for `gracePeriod` after
    /// startup.
    func mayBeAlive(_ peer: ClusterPeer, gracePeriod: Duration, at now: BootInstant) -> Bool {
        peer.isPresent || peer.isAlive && !hasRun(for: gracePeriod, at: now)
    }

    /// Whether a machine's absence may be no more than a boot or an orderly reboot.
    func mayBeBooting(_ id: NodeID, _ presence: MachinePresence, at now: BootInstant) -> Bool {
        guard let sighting = livenessPeriods[id] else {
            return !hasRun(for: ClusterTiming.bootLimit, at: now)
        }
        return presence == .stopped && now - (sighting.until ?? now) < ClusterTiming.bootLimit
    }

    func hasJustFailed(_ id: NodeID, at now: BootInstant) -> Bool {
        livenessPeriods[id]?.until.map { now < $0 + ClusterTiming.detectionSpread } ?? false
    }
}
