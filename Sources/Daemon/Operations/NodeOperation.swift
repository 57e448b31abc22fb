import ClusterHost
import HTTPAPI
import Ledger
import MeshBase
import MeshNode
import PortForwarding
import Runtime
import WebPage

/// An operation on a running node. Each has its own file in this directory, with its arguments,
/// route, response, implementation and errors.
///
/// `Routes+Node.swift` lists the operations that the API serves.
package protocol NodeOperation: Operation where Node == RunningNode {}

/// The target of operations: a node and its services.
package struct RunningNode: Sendable {
    let runtime: NodeRuntime
    /// The mesh's DNS zone, without a trailing dot.
    let zone: String
    /// The version of this binary.
    let version: String
    /// The libraries that encrypt packets.
    package var ciphers: [PacketCipherModel] = []
    /// `nil` if the node's options cannot be changed through the API.
    package var settings: (any SettingsManager)?
    package let webPage = WebPageServer()
    package var readiness: Readiness?
    /// `nil` without an interface.
    package var firewall: FirewallService?
    /// `nil` unless the node has no interface and a proxy is configured.
    package var proxy: MeshProxy?
    /// `nil` without a datastore.
    var maintenance: MaintenanceExecutor?
    /// `nil` if the datastore has no etcd.
    var etcd: DatastoreAccess?
    /// `nil` unless the node was started as root.
    package var sandbox: SandboxModel?
    /// Shared by concurrent requests for a diagnosis, so that their probes cannot pile up.
    let doctorRun = SingleFlight<DoctorReport>()
    /// The backup that this server is writing.
    let backupRun = SingleFlight<Result<BackupModel, APIError>>()
    let backupObservations: BackupObservations = BackupObservations()
    let adminActions = AdminActionQueue()
    let kubectlCredentials = KubectlCredentialCache()
    /// `nil` unless the datastore is Kubernetes.
    var serviceController: ServiceController?
    /// The machine that sent the current request; `nil` for a local client.
    var caller: NodeID?

    package init(_ runtime: NodeRuntime, zone: String, version: String) {
        self.runtime = runtime
        self.zone = zone
        self.version = version
    }
}

extension RunningNode {
    /// Applies a user's change to the node and persists it before returning. Rejects the change
    /// while the disk is full.
    func write<Answer: Sendable, Refusal: Error>(
        _ change: @Sendable (inout Node) throws(Refusal) -> Answer,
        refusing failure: (Refusal) -> APIError
    ) async throws(APIError) -> Answer {
        try await requireStateSaved()
        let answer: Answer
        do throws(Refusal) {
            answer = try await runtime.perform(change)
        } catch {
            throw failure(error)
        }
        if let problem = await runtime.savePending() {
            throw APIError(
                .unavailable,
                "the change has taken effect, but this node cannot save it: \(problem)",
                fix:
                    "\(problem.fix); a restart loses the change unless another member has received it"
            )
        }
        return answer
    }

    /// The same for a change that throws the API's error itself, or none.
    func write<Answer: Sendable>(
        _ change: @Sendable (inout Node) throws(APIError) -> Answer
    ) async throws(APIError) -> Answer {
        try await write(change) { $0 }
    }

    func requireStateSaved() async throws(APIError) {
        guard let problem = await runtime.savePending() else { return }
        // The request was meant for an identity that a restart replaces.
        let next = if case .deleted = problem { "" } else { ", then try again" }
        throw APIError(
            .unavailable,
            "nothing was changed, because this node cannot save its state: \(problem)",
            fix: problem.fix + next)
    }
}
