import ClusterHost
import ClusterModel
import Logging
import MeshBase
import Runtime

/// Takes snapshots if the datastore does not, and publishes this machine's maintenance report.
package actor MaintenanceService: Service {
    private let runtime: NodeRuntime
    private let host: DatastoreAccess
    private let logger: Logger
    private var lastProblem = ""

    /// Snapshots and certificates change over hours, but a new machine should report soon.
    private static let interval = Duration.seconds(300)
    private static let firstInterval = Duration.seconds(20)

    package init(runtime: NodeRuntime, host: DatastoreAccess, logger: Logger) {
        self.runtime = runtime
        self.host = host
        self.logger = logger
    }

    package func run() async throws {
        var isKnown = false
        while (try? await Task.sleep(for: isKnown ? Self.interval : Self.firstInterval)) != nil {
            isKnown = await refresh() || isKnown
        }
    }

    /// - Returns: whether this machine is a part of the datastore.
    private func refresh() async -> Bool {
        do throws(HostFailure) {
            try await runBlocking { [host] () throws(HostFailure) in
                try host.takeSnapshot()
            }
            lastProblem = ""
        } catch {
            if error.description != lastProblem { logger.warning("\(error)") }
            lastProblem = error.description
        }
        let found = try? await runBlocking { [host] () throws(HostFailure) in host.report() }
        guard let report = found else { return false }
        await runtime.publish(MaintenanceReport.key, report.encoded)
        return true
    }
}
