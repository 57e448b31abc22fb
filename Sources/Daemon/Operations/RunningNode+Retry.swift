import MeshNode
import Runtime

extension RunningNode {
    /// Retries failed operations now instead of waiting for their backoff.
    package func retryFailedWork() async {
        await runtime.perform { $0.cluster.retry(&$0.context) }
        await runtime.retryFailedWrites()
        await backupObservations.requestRetry()
    }
}
