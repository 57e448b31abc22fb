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
        guard progress.nextLook <= now else { return progress.nextLook }
        for report in progress.observe(judgedStatus(), at: now) {
            for line in report.lines { logger.notice("\(line)") }
        }
        startup = progress.isDone ? nil : progress
        return startup?.nextLook
    }
}
