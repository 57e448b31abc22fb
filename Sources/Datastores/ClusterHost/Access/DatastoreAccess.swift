import ClusterModel
import Cryptography
import FoundationEssentials
import MeshBase
import NetAddress

/// A node's only way to its datastore, whether the ``DatastoreServer`` is in this process or in the
/// root helper. Calls block.
package struct DatastoreAccess: Sendable {
    /// Returns what ``DatastoreServer/respond(to:)`` does.
    package typealias Transport = @Sendable (DatastoreRequest) throws(HostFailure) -> Data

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

    private func query<Value: Decodable>(_ request: DatastoreRequest) throws(HostFailure) -> Value {
        let data = try transport(request)
        do {
            let decoder = JSONDecoder()
            decoder.userInfo = Diagnostic.keepsTypes
            return try decoder.decode(Value.self, from: data)
        } catch {
            throw HostFailure("cannot decode the datastore's response")
        }
    }

    // MARK: - See ClusterExecutor

    package func execute(_ command: HostCommand) { try? send(.execute(command)) }
    package func shutDown() { try? send(.shutDown) }

    /// Starts or ends the operator's pause. A pause returns once the datastore has exited.
    package func setPaused(_ isPaused: Bool) throws(HostFailure) {
        try send(.setPaused(isPaused))
    }

    package func yieldLeadership() async {
        try? await runBlocking { () throws(HostFailure) in try send(.yieldLeadership) }
    }

    // MARK: - See DatastoreMaintenance and the functions for etcd

    package func takeSnapshot() throws(HostFailure) { try send(.takeSnapshot) }
    package func saveSnapshot() throws(HostFailure) -> StoredSnapshot { try query(.saveSnapshot) }

    package func snapshots() throws(HostFailure) -> [StoredSnapshot] { try query(.listSnapshots) }

    package func previousData() async -> [PreviousData] {
        let found: [PreviousData]? = try? await runBlocking {
            () throws(HostFailure) -> [PreviousData] in
            try query(.listPreviousData)
        }
        return found ?? []
    }

    /// The findings about the datastore's host.
    ///
    /// - Parameter isServing: whether the datastore works here, which shows that it has what it needs.
    package func findings(isServing: Bool) async -> [Diagnostic] {
        let found: [Diagnostic]? = try? await runBlocking {
            () throws(HostFailure) -> [Diagnostic] in try query(.listProblems)
        }
        return (found ?? []).filter {
            !isServing || !$0.has(.cgroupsMissing) && !$0.has(.k3sPrecondition)
        }
    }

    package func report() -> MaintenanceReport? { try? query(.maintenanceReport) }

    package func updateCertificate(
        node: NodeID, ipv6: IPAddress, dnsName: String
    ) throws(HostFailure) -> Bool {
        try query(.updateCertificate(node: node, ipv6: ipv6, dnsName: dnsName))
    }

    package func etcdClientAccess() throws(HostFailure) -> EtcdClientAccess {
        try query(.etcdClientAccess)
    }

    package func issueCertificate(_ request: [UInt8], for user: KubernetesUser) throws(HostFailure)
        -> KubernetesCertificate
    {
        try query(.issueCertificate(request, for: user))
    }

    // MARK: - See NodeDrain and KubernetesClient

    /// Returns `nil` if this machine cannot find out. An agent sees only its own pods.
    package func strandedPods(of member: String) async -> [String]? {
        try? await runBlocking { () throws(HostFailure) -> [String] in
            try query(.listStrandedPods(member: member))
        }
    }

    /// Returns `nil` if the API does not respond.
    package func hasPods(in namespace: String, matching labels: [String: String]) async -> Bool? {
        try? await runBlocking { () throws(HostFailure) -> Bool in
            try query(.hasPods(namespace: namespace, labels: labels))
        }
    }

    // MARK: - See DatastoreRestore and K3sUpgrade

    package func appendBackupSection(fileKey: SecretBytes) throws(HostFailure) {
        try send(.appendBackupSection(fileKey: fileKey.exposedCopy()))
    }

    package func prepareSeed(from source: SeedSource, keeps: Bool) throws(HostFailure) {
        try send(.prepareSeed(source, keeps: keeps))
    }

    /// Returns the cluster of which this machine is a server, and its origin if this machine
    /// rebuilt it from a backup.
    package func rebuildOrigin() async -> (cluster: ClusterIdentity?, origin: RebuildOrigin?) {
        let found = try? await runBlocking {
            () throws(HostFailure) -> (ClusterIdentity?, RebuildOrigin?) in
            (try query(.cluster), try query(.rebuildOrigin))
        }
        return (found?.0, found?.1)
    }

    /// See ``RebuildOrigin/newerData(in:beside:)``.
    package func data(newerThan origin: RebuildOrigin) async -> [String] {
        let found: [String]? = try? await runBlocking { () throws(HostFailure) -> [String] in
            try query(.listNewerData(origin))
        }
        return found ?? []
    }

    package func planAdoption() throws(HostFailure) -> AdoptionPlan { try query(.planAdoption) }

    /// Runs a step of a restore or an upgrade on a thread of its own.
    package func perform(_ task: MaintenanceTask) async -> MaintenanceResult {
        do {
            return try await runBlocking { () throws(HostFailure) -> MaintenanceResult in
                try query(.maintain(task))
            }
        } catch {
            return .failed(error.description)
        }
    }

}
