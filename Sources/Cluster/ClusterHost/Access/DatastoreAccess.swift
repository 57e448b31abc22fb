import ClusterPlan
import FoundationEssentials
import MeshBase
import NetAddress

/// A node's only way to its datastore, whether the ``DatastoreServer`` is in this process or in the
/// root helper. Calls block.
package struct DatastoreAccess: Sendable {
    /// Returns what ``DatastoreServer/respond(to:)`` does.
    package typealias Transport = @Sendable (DatastoreRequest) throws(HostFailure) -> Data

    /// A file that can replace the K3s binary.
    package struct UpgradeFile: Codable, Sendable {
        package var version: K3sVersion
        package var hash: Bytes32
    }

    private let transport: Transport

    package init(transport: @escaping Transport) {
        self.transport = transport
    }

    package init(_ server: DatastoreServer) {
        transport = server.respond
    }

    private func send(_ request: DatastoreRequest) throws(HostFailure) {
        _ = try transport(request)
    }

    private func query<Value: Decodable>(
        _ request: DatastoreRequest, as type: Value.Type = Value.self
    ) throws(HostFailure) -> Value {
        let data = try transport(request)
        do {
            return try JSONDecoder().decode(type, from: data)
        } catch {
            throw HostFailure("cannot decode the datastore's response")
        }
    }

    // MARK: - See ClusterExecutor

    package func execute(_ command: HostCommand) { try? send(.execute(command)) }
    package func shutDown() { try? send(.shutDown) }
    package func resume() { try? send(.resume) }

    package func pause(_ pause: DatastorePause) async throws(HostFailure) {
        try await runBlocking { () throws(HostFailure) in try send(.pause(pause)) }
    }

    package func restart(reason: String) async throws(HostFailure) {
        try await runBlocking { () throws(HostFailure) in try send(.restart(reason: reason)) }
    }

    // MARK: - See DatastoreMaintenance and the functions for etcd

    package func takeSnapshot() throws(HostFailure) { try send(.takeSnapshot) }
    package func report() -> MaintenanceReport? { try? query(.maintenanceReport) }

    package func updateCertificate(
        node: NodeID, ipv6: IPAddress, dnsName: String
    ) throws(HostFailure) -> Bool {
        try query(.updateCertificate(node: node, ipv6: ipv6, dnsName: dnsName))
    }

    package func etcdClientAccess() throws(HostFailure) -> EtcdClientAccess {
        try query(.etcdClientAccess)
    }

    // MARK: - See DatastoreRestore

    package var cluster: ClusterIdentity? { try? query(.cluster) }
    package var servers: [IPAddress] { (try? query(.servers)) ?? [] }
    package var isReady: Bool { (try? query(.isReady)) ?? false }
    package var note: RestoreCheckpoint? { try? query(.checkpoint) }

    package func serves(_ address: IPAddress) throws(HostFailure) -> Bool {
        try query(.serves(address))
    }

    package func remember(_ note: RestoreCheckpoint) throws(HostFailure) {
        try send(.remember(note))
    }

    package func proof(
        _ cluster: ClusterIdentity, number: UInt32, restorer: NodeID
    ) throws(HostFailure) -> Bytes32 {
        try query(.restoreProof(cluster, number: number, restorer: restorer))
    }

    package func check(snapshot: String?, allowsForeign: Bool) throws(HostFailure) {
        try send(.checkRestore(snapshot: snapshot, allowsForeign: allowsForeign))
    }

    package func reset(to snapshot: String?, number: UInt32) throws(HostFailure) {
        try send(.reset(snapshot: snapshot, number: number))
    }

    package func commit() throws(HostFailure) { try send(.commit) }

    // MARK: - See K3sUpgrade

    package func installed() throws(HostFailure) -> K3sVersion { try query(.installedVersion) }

    package func proof(of order: ClusterUpgradeRequest, owner: NodeID) throws(HostFailure)
        -> Bytes32
    {
        try query(
            .upgradeProof(number: order.number, hash: order.hash, path: order.path, owner: owner))
    }

    package func check(_ path: String, expecting hash: Bytes32?) throws(HostFailure) -> UpgradeFile
    {
        try query(.checkUpgrade(path: path, hash: hash))
    }

    package func replace(with path: String, hash: Bytes32) throws(HostFailure) -> K3sVersion {
        try query(.upgrade(path: path, hash: hash))
    }
}

extension DatastoreAccess: RestoreProofs {}
