import ClusterModel
import MeshBase
import Synchronization

/// Keeps a machine that cannot run its datastore from starting or joining it.
///
/// The coordinator does nothing until an inspection of the disk has succeeded, and repeats one that
/// fails. The gate fails every inspection while there is an obstacle.
package final class DatastoreGate: HostCommandExecutor {
    private let executor: any HostCommandExecutor
    private let report: @Sendable (HostReport) -> Void
    private let obstacle: Mutex<String?>

    package init(
        _ executor: any HostCommandExecutor, obstacle: String?,
        report: @escaping @Sendable (HostReport) -> Void
    ) {
        self.executor = executor
        self.obstacle = Mutex(obstacle)
        self.report = report
    }

    package func setObstacle(_ reason: String?) {
        obstacle.withLock { $0 = reason }
    }

    package func execute(_ command: HostCommand) {
        guard case .inspect = command, let reason = obstacle.withLock({ $0 }) else {
            return executor.execute(command)
        }
        report(.failed(reason: FailureCause(reason)))
    }

    package func yieldLeadership() async { await executor.yieldLeadership() }
    package func shutDown() { executor.shutDown() }
}
