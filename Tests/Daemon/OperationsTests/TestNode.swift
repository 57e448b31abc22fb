import Configuration
import Foundation
import HTTPAPI
import Logging
import MeshBase
import MeshNode
import Operations
import Runtime

/// A node for one test, without an interface or peers. It sends no traffic.
struct TestNode {
    let running: RunningNode
    let runtime: NodeRuntime
    let id: String

    /// The operations of the released API.
    static let operations: [any NodeOperation.Type] = [
        ShowStatus.self, ListPeers.self, PingMachine.self,
        ShowCluster.self, CommandFounding.self, LeaveCluster.self, RejoinCluster.self,
        RemoveMachine.self, MoveServers.self, ShowServerMove.self,
        RestoreCluster.self, ShowRestore.self, UpgradeCluster.self, ShowUpgrade.self,
        ShowMaintenance.self, RequestLease.self,
        ListNames.self, ListRecords.self, PublishRecord.self, DeleteRecords.self,
        ShowDNSCounters.self,
        ListEntries.self, WatchEntries.self, PutEntry.self, DeleteEntry.self,
        RevokeMembership.self,
    ]

    /// Sends a request to the API.
    func ask(_ method: String, _ target: String, _ body: String = "") async -> APIResponse {
        await APIRoutes(on: running).respond(
            to: APIRequest(method: method, target: target, body: Array(body.utf8)))
    }
}

extension APIResponse {
    var text: String { String(decoding: body, as: UTF8.self) }
}

/// Runs a node for the duration of `body`.
func withNode(
    names: DNSListen = .overlay, _ body: (TestNode) async throws -> Void
) async throws {
    let directory = NSTemporaryDirectory() + "operations-\(UUID().uuidString.prefix(8))"
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try FileManager.default.createDirectory(
        atPath: directory, withIntermediateDirectories: true,
        attributes: [.posixPermissions: 0o700])
    var random = SeededGenerator(seed: 1)
    let token = try NetworkToken.make(TokenRequest(), random: &random).token
    var config = DaemonOptions(hostname: "a")
    config.interfaceName = nil
    config.stateDirectory = directory
    config.usesLocalDiscovery = false
    config.mapsPorts = false
    config.dhtMode = .off
    config.dns = names
    config.dnsUpstreams = []
    config.dnsIntegration = .off
    config.relay = .off
    let service = try NodeService(config, token: token, logger: Logger(label: "test")) {
        _, _, _ in NoOpExecutor()
    }
    async let end: Void = service.run()
    let status = await service.runtime.status()
    do {
        try await body(
            TestNode(
                running: RunningNode(service.runtime, zone: "mesh.internal", version: "0.1"),
                runtime: service.runtime, id: "\(status.id)"))
    } catch {
        await service.runtime.leave()
        try await end
        throw error
    }
    await service.runtime.leave()
    try await end
}
