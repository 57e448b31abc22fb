import ClusterHost
import Glibc
import Logging
import MeshNode
import ProcessSupport
import Runtime

/// Replaces the service's token with ``NetworkToken/afterBootstrap`` once the mesh has a cluster, so that
/// machines that get a copy of the file cannot bootstrap another one.
package struct InstalledToken: Service {
    let runtime: NodeRuntime
    let meshID: [UInt8]
    let sandbox: (any NodeSandbox)?
    let logger: Logger

    package func run() async throws {
        let interval: Duration =
            runtime.options.settings.runsDatastore ? .milliseconds(250) : .seconds(10)
        while await runtime.read({ $0.cluster.bootstrapping.readyCAHash == nil }) {
            try await Task.sleep(for: interval)
        }
        try await runBlocking { [self] in
            if let sandbox {
                sandbox.restrictInstalledToken(ofMesh: meshID)
            } else {
                Self.restrict(ofMesh: meshID, logger: logger)
            }
        }
        while true { try await Task.sleep(for: .seconds(86_400)) }
    }

    /// Leaves the token of another mesh unchanged, and also a link, whose target another tool manages.
    package static func restrict(
        ofMesh meshID: [UInt8], at path: String = InstalledService.tokenFile, logger: Logger
    ) {
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG,
            let token = try? NetworkToken(anyFormat: tokenText(inFile: path, path: "")),
            token.meshID == meshID, let restricted = token.afterBootstrap
        else { return }
        do throws(HostFailure) {
            try updateFile(path, Array((restricted.text + "\n").utf8))
            logger.notice("the token in \(path) can now add machines, but not bootstrap a cluster")
        } catch {
            logger.notice("the token in \(path) can still bootstrap a cluster: \(error)")
        }
    }
}
