import Bootstrap
import ClusterControl
import Configuration
import Foundation
import Logging
import MeshBase
import MeshNode
import Runtime
import Testing

/// Sends requests to a real node without an interface or peers.
@Suite("Rejected requests")
struct RejectedRequestTests {
    @Test("The actions of a rejected request are still executed")
    func rejectedRequestStillRunsActions() async throws {
        let directory = NSTemporaryDirectory() + "refusal-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try FileManager.default.createDirectory(
            atPath: directory, withIntermediateDirectories: true,
            attributes: [.posixPermissions: 0o700])
        var request = TokenRequest()
        request.policy = BootstrapPolicy(voterLimit: 3)
        var random = SeededGenerator(seed: 1)
        let token = try NetworkToken.make(request, random: &random).token
        var config = DaemonOptions(hostname: "a")
        config.interfaceName = nil
        config.stateDirectory = directory
        config.usesLocalDiscovery = false
        config.mapsPorts = false
        config.dhtMode = .off
        config.dns = .off
        config.relay = .off
        config.clusterKind = .etcd
        config.bootstrapLog = directory + "/log"
        let service = try NodeService(config, token: token, logger: Logger(label: "test")) {
            _, _, _ in NoOpExecutor()
        }
        async let end: Void = service.run()
        await #expect(throws: BootstrapCommandError.self) {
            try await service.runtime.perform { state throws(BootstrapCommandError) in
                try state.cluster.execute(.takeOver, &state.context)
            }
        }
        await #expect(throws: ClusterRemoveError.self) {
            try await service.runtime.perform { state throws(ClusterRemoveError) in
                _ = try state.cluster.remove("nobody", &state.context)
            }
        }
        await service.runtime.leave()
        try await end
        // A replay needs the rejected commands in the log.
        let log = try String(contentsOfFile: directory + "/log", encoding: .utf8)
        #expect(log.contains("operator-takeover"))
        #expect(log.contains("nobody"))
    }
}
