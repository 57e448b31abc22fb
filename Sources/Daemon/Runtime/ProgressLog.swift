import LinuxIO
import Logging
import MeshBase
import MeshNode

/// Logs how the node's startup proceeds, and how the cluster changes.
final class ProgressLog {
    private let logger: Logger
    /// `nil` once startup is complete.
    private var startup: StartupProgress?
    private var clusterChanges: ClusterChanges = ClusterChanges()
    private var nextClusterCheck: BootInstant = .zero

    init(wantsCluster: Bool, logger: Logger) {
        self.logger = logger
        startup = StartupProgress(wantsCluster: wantsCluster, at: SystemClock.boot())
    }

    /// - Parameter status: returns the status, with the findings if they are requested.
    /// - Returns: when to check again; `nil` once startup is complete.
    func reportStartup(_ status: (_ needsFindings: Bool) -> NodeStatus) -> BootInstant? {
        let now = SystemClock.boot()
        guard var progress = startup else { return nil }
        guard progress.nextPoll <= now else { return progress.nextPoll }
        for report in progress.observe(status(progress.needsFindings(at: now)), at: now) {
            for line in report.lines { logger.notice("\(line)") }
        }
        startup = progress.isDone ? nil : progress
        return startup?.nextPoll
    }

    func abandonStartup() { startup = nil }

    /// Logs the changes of the cluster. It runs when the node wakes up for another reason, so that an
    /// idle node gets no additional timer.
    ///
    /// - Parameter node: not modified. Passing it by value would copy it.
    /// - Returns: when to check again; `nil` if no change is waiting.
    func reportClusterChanges(of node: inout Node) -> BootInstant? {
        let now = SystemClock.boot()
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

extension LogLevel {
    var loggerLevel: Logger.Level {
        switch self {
        case .debug: .debug
        case .info: .info
        case .notice: .notice
        case .warning: .warning
        case .error: .error
        }
    }
}
