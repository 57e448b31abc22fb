import Bootstrap
import ClusterModel
import Configuration
import Foundation
import Logging
import MeshBase
import MeshNode
import ProcessSupport
import Runtime
import Testing

/// Changes the options of a real node without an interface or peers.
@Suite("Live options")
struct LiveOptionsTests {
    private func withNode(
        cluster: DatastoreKind, _ body: (NodeService, DaemonOptions) async throws -> Void
    ) async throws {
        let directory = NSTemporaryDirectory() + "options-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var request = TokenRequest()
        request.policy = BootstrapPolicy(voterLimit: 3)
        var random = SeededGenerator(seed: 1)
        let token = try NetworkToken.make(request, random: &random).token
        var options = DaemonOptions(hostname: "a")
        options.interfaceName = nil
        options.stateDirectory = directory
        options.usesLocalDiscovery = false
        options.mapsPorts = false
        options.dhtMode = .off
        options.dns = .off
        options.relay = .off
        options.clusterKind = cluster
        let service = try NodeService(options, token: token, logger: Logger(label: "test")) {
            _, _, _ in NoOpExecutor()
        }
        async let end: Void = service.run()
        do { try await body(service, options) } catch { Issue.record(error) }
        await service.runtime.leave()
        try await end
    }

    @Test("A node follows live options, and ignores those that need a restart")
    func liveOptionsOnly() async throws {
        try await withNode(cluster: .none) { service, options in
            var live = options
            (live.hostname, live.portGuessing) = ("b", .on)
            var requested = live
            (requested.dnsZone, requested.shards) = ("other.internal", 3)
            try await service.apply(requested)
            #expect(service.runtime.options == live)
            #expect(await service.runtime.status().hostname == "b")
        }
    }

    @Test(
        "Renaming a cluster machine, or routing without an interface, fails and changes nothing",
        arguments: [("b", nil, "set --hostname b"), ("a", "exit", "without --interface none")])
    func needsRestart(hostname: String, exitNode: String?, fix: String) async throws {
        try await withNode(cluster: .etcd) { service, options in
            var requested = options
            (requested.hostname, requested.exitNode) = (hostname, exitNode)
            requested.portGuessing = .on
            let error = await #expect(throws: NodeServiceError.self) {
                try await service.apply(requested)
            }
            #expect(error?.fix.contains(fix) == true)
            #expect(service.runtime.options == options)
            #expect(await service.runtime.read(\.configuration.settings) == options.settings)
        }
    }
}
