import ClusterHost
import ClusterPlan
import Cryptography
import Foundation
import Ledger
import Logging
import MeshBase
import MeshNode
import Operations
import Runtime
import Testing

@Suite("K3s upgrade service")
struct UpgradeServiceTests {
    @Test("An interrupted upgrade is closed at the next start")
    func formerOrder() async throws {
        try await withNode { node in
            let order = ClusterUpgradeRequest(
                number: 1, phase: .replace, target: NodeID(.zero), hash: .zero, path: "/k3s")
            try await node.runtime.perform { state, now, actions throws(LedgerWriteError) in
                try state.put(
                    bucket: LedgerBucket.cluster, key: ClusterUpgradeRequest.key,
                    value: order.encoded,
                    at: now, into: &actions)
            }
            let directory = NSTemporaryDirectory() + "upgrade-\(UUID().uuidString.prefix(8))"
            defer { try? FileManager.default.removeItem(atPath: directory) }
            let settings = ClusterExecutor.Settings(
                directory: directory, privateKey: StaticPrivateKey(SecretBytes(.zero)),
                clusterToken: "")
            let executor = ClusterExecutor(settings: settings) { _ in }
            defer { executor.shutDown() }
            let k3s = K3sSettings(
                dataDirectory: directory, configDirectory: directory, interface: "")
            let service = UpgradeService(
                runtime: node.runtime,
                host: DatastoreAccess(DatastoreServer(executor: executor, k3s: k3s, restore: nil)),
                logger: Logger(label: "test"))
            let life = Task { try await service.run() }
            life.cancel()
            try await life.value
            let orders = try await node.runtime.ledgerEntries(bucket: LedgerBucket.cluster)
                .filter { $0.key == ClusterUpgradeRequest.key }.map {
                    try ClusterUpgradeRequest(decoding: $0.value)
                }
            #expect(orders.map(\.phase) == [.over])
        }
    }
}
