import ClusterModel
import MeshBase

/// Reports what a slow start is waiting for, in the log and in `cluster status`.
struct StartProgress {
    private let host: DatastoreHost
    private var nextReport: BootInstant

    init(_ host: DatastoreHost) {
        self.host = host
        nextReport = host.bootTime + host.settings.progressInterval
    }

    /// - Parameter problem: why the latest readiness check failed.
    mutating func note(_ problem: String) {
        guard host.bootTime >= nextReport else { return }
        nextReport = host.bootTime + host.settings.progressInterval
        let reason = host.explain(problem)
        host.settings.inform("\(host.driver.name) is still starting: \(reason)")
        host.report(.stillStarting(reason: reason))
    }
}
