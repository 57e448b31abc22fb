import LinuxIO
import MeshBase
import MeshNode

extension NodeRuntime {
    /// Logs the startup progress.
    ///
    /// - Returns: when to check again; `nil` once startup is complete.
    func reportStartup() -> BootInstant? {
        let now = SystemClock.boot()
        guard var progress = startup else { return nil }
        guard progress.nextPoll <= now else { return progress.nextPoll }
        for report in progress.observe(statusWithFindings(), at: now) {
            for line in report.lines { logger.notice("\(line)") }
        }
        startup = progress.isDone ? nil : progress
        return startup?.nextPoll
    }
}
