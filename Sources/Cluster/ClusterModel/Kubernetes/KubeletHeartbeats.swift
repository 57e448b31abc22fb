import MeshBase

/// Detects a stopped kubelet sooner than Kubernetes, which needs 40 s, plus 20 s if the lost
/// machine was the controller leader.
///
/// A kubelet renews its Lease every ten seconds (Kubernetes documentation, "Node heartbeats").
/// Clocks may be skewed, so this checks only whether the Lease changes, timed by the local clock.
package struct KubeletHeartbeats: Sendable {
    /// Two renewals are missing and a third is late.
    package static let silence = Duration.seconds(25)
    /// Only Nodes with a joiner's hostname are tracked, usually one or two.
    package static let nodeLimit = 16

    private struct Heartbeat {
        var renewal: String
        var firstSeen: BootInstant
    }
    private var heartbeats: [String: Heartbeat] = [:]

    package init() {}

    /// Records the current state of a Node's Lease.
    ///
    /// - Parameter renewal: the Lease's `renewTime` as printed; `nil` if there is no Lease.
    /// - Returns: whether the Lease has been unchanged for ``silence``.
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
