import MeshBase

/// Finds Nodes whose kubelet has stopped earlier than Kubernetes does, which needs 40 s and, when the
/// leader of its controllers is the lost machine, another 20 s before it begins to count.
///
/// A kubelet renews its Lease every ten seconds (Kubernetes' documentation, "Node heartbeats"). Only
/// whether the Lease changes counts, on this machine's own clock: the clocks of two machines may differ.
package struct KubeletHeartbeats: Sendable {
    /// Two renewals are missing and a third is late.
    package static let silence = Duration.seconds(25)
    /// Looked at are the Nodes that bear the joiner's host name, one or two.
    package static let nodeLimit = 16

    private struct Heartbeat {
        var renewal: String
        var firstSeen: BootInstant
    }
    private var heartbeats: [String: Heartbeat] = [:]

    package init() {}

    /// Records what a Node's Lease says now.
    ///
    /// - Parameter renewal: the Lease's `renewTime` as it is printed; `nil` when there is no Lease.
    /// - Returns: whether it has said the same for ``silence``.
    package mutating func isSilent(
        _ node: String, renewal: String?, at now: BootInstant
    ) -> Bool {
        guard let renewal else {
            heartbeats[node] = nil
            return false
        }
        if let known = heartbeats[node], known.renewal == renewal {
            return now - known.firstSeen >= KubeletHeartbeats.silence
        }
        if heartbeats.count >= KubeletHeartbeats.nodeLimit, heartbeats[node] == nil,
            let oldest = heartbeats.min(by: { $0.value.firstSeen < $1.value.firstSeen })
        {
            heartbeats[oldest.key] = nil
        }
        heartbeats[node] = Heartbeat(renewal: renewal, firstSeen: now)
        return false
    }
}
