import LinuxIO
import MeshBase
import MeshNode

extension NodeRuntime {
    /// Logs the changes of the cluster. It runs when the node wakes up for another reason, so that an
    /// idle node gets no additional timer.
    ///
    /// - Returns: when to check again; `nil` if no change is waiting.
    func logClusterChanges() -> BootInstant? {
        let now = SystemClock.boot()
        guard stopAt == nil else { return nil }
        if nextClusterCheck <= now {
            // A check examines every machine.
            nextClusterCheck = now + .milliseconds(1_000 + 10 * node.members.count)
            for message in clusterChanges.observe(node, at: now) {
                logger.log(level: message.level.loggerLevel, "\(message.text)")
            }
        }
        return clusterChanges.isSettling ? nextClusterCheck : nil
    }
}
