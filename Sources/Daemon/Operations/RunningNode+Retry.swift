import MeshNode
import Runtime

extension RunningNode {
    /// Ends every backoff, for an operator who has fixed the cause of a failure.
    package func retryFailedWork() async {
        await runtime.perform { $0.cluster.retry(&$0.context) }
        await runtime.retryFailedWrites()
        await backupObservations.requestRetry()
    }
}
