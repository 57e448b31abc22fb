import Bootstrap
import ClusterModel
import Configuration
import Foundation
import LinuxIO
import Logging
import MeshBase
import MeshNode
import NetAddress
import Runtime
import Synchronization
import Testing

@Suite("A node without some of its parts", .timeLimit(.minutes(1)))
struct MissingPartsTests {
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    /// Runs a real node without an interface or peers, and passes its state directory to `body`.
    private func withNode(
        obstacle: String? = nil, _ configure: (inout DaemonOptions) -> Void = { _ in },
        body: (NodeRuntime, String) async throws -> Void
    ) async throws {
        let directory = NSTemporaryDirectory() + "parts-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var request = TokenRequest()
        request.policy = BootstrapPolicy(voterLimit: 1)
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
        configure(&options)
        let service = try NodeService(
            options, token: token, datastoreObstacle: obstacle, logger: logger
        ) { _, _, _ in NoOpExecutor() }
        async let end: Void = service.run()
        do { try await body(service.runtime, directory) } catch { Issue.record(error) }
        await service.runtime.leave()
        try await end
    }

    @Test("A part is a finding until a retry succeeds, and one without a retry stays")
    func retries() async throws {
        let parts = MissingParts(interval: .milliseconds(1), logger: logger)
        let busy = Diagnostic(.apiUnavailable, .problem, "busy")
        let lasting = Diagnostic(.apiGroupMissing, .problem, "no group")
        let attempts = Mutex(0)
        parts.note(.api, busy) {
            attempts.withLock { exchange(&$0, with: $0 + 1) } < 2 ? busy : nil
        }
        parts.note(.apiGroup, lasting)
        #expect(parts.problems == [busy, lasting])
        let task = Task { try await parts.run() }
        defer { task.cancel() }
        while parts.problems != [lasting] { try await Task.sleep(for: .milliseconds(1)) }
        #expect(attempts.withLock { $0 } == 3)
    }

    @Test("A busy DNS port and a missing directory of the bootstrap log are findings")
    func nodeStarts() async throws {
        let squatter = try StreamListener(boundTo: SocketAddress(ip: .v4(0x7F00_0001), port: 0))
        try await withNode { options in
            options.dns = .address(squatter.localAddress)
            options.bootstrapLog = (options.stateDirectory ?? "") + "/missing/log"
        } body: { runtime, _ in
            let codes = await runtime.status().problems.map(\.code)
            #expect(codes == ["bootstrap-log-unavailable", "dns-unavailable"])
        }
        withExtendedLifetime(squatter) {}
    }

    @Test(
        "A node stops while one of its tasks calls the runtime after the control thread has exited")
    func stopsDuringRetry() async throws {
        let hasResponse = Mutex(false)
        try await withNode { runtime, _ in
            let attempts = AsyncStream<Void>.makeStream()
            runtime.missingParts.note(.api, Diagnostic(.apiUnavailable, .problem, "busy")) {
                attempts.continuation.finish()
                try? await Task.sleep(for: .seconds(3_600))
                _ = await runtime.status()
                hasResponse.withLock { $0 = true }
                return nil
            }
            for await _ in attempts.stream {}
        }
        #expect(hasResponse.withLock { $0 })
    }

    @Test(
        "A node that cannot run its datastore rejects `cluster init`", arguments: [nil, "no etcd"])
    func noBootstrap(obstacle: String?) async throws {
        try await withNode(obstacle: obstacle) {
            $0.clusterKind = .etcd
        } body: { runtime, _ in
            let bootstrapping = await runtime.read { $0.cluster.bootstrapping }
            var (copy, random, actions) = (
                bootstrapping, SeededGenerator(seed: 1), [BootstrapAction]()
            )
            var rejection = ""
            do {
                try withCoreContext(at: SystemClock.boot(), random: &random, into: &actions) {
                    try copy.take(.operatorInit, &$0)
                }
            } catch {
                rejection = "\(error)"
            }
            #expect(rejection.contains("cannot run the datastore") == (obstacle != nil))
        }
    }

    @Test("A deleted state directory is reported at once, with a restart as its remedy")
    func deletedState() async throws {
        try await withNode { runtime, directory in
            #expect(await runtime.statusWithFindings().problems.isEmpty)
            try FileManager.default.moveItem(atPath: directory, toPath: directory + ".away")
            #expect(await runtime.savePending() == .deleted(path: directory))
            let problems = await runtime.statusWithFindings().problems
            try FileManager.default.moveItem(atPath: directory + ".away", toPath: directory)
            #expect(problems.map(\.code) == ["state-deleted"])
            #expect(problems.map(\.remedy) == [Remedy(.restartNode())])
            #expect(await runtime.savePending() == nil)
        }
    }
}
