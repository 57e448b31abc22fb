import ClusterHost
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode

/// Shows what the owner needs to know to appoint a founder or a lease voter.
package struct ShowDuties: NodeOperation {
    package static let route: Route = "GET /v1/cluster/duties"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> DutiesModel {
        let now = SystemClock.boot()
        return await node.runtime.read { DutiesModel($0.appointmentReport(at: now)) }
    }
}

/// Verifies and unpacks the data for a rebuild on this machine. It stops nothing: the rebuild
/// begins with the owner's appointment.
package struct PrepareRebuild: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/rebuild"

    /// The absolute path of a backup or a plain snapshot on the node's machine.
    let file: String
    /// For a backup, the key of that one file, in standard base64.
    let fileKeyBase64: String?
    /// For a plain snapshot, the path of K3s' token file or kubeadm's `pki` directory.
    let secrets: String?
    /// Whether to discard the result.
    let dryRun: Bool

    package init(file: String, fileKey: [UInt8]?, secrets: String?, dryRun: Bool) {
        (self.file, fileKeyBase64, self.secrets, self.dryRun) = (
            file, fileKey?.base64, secrets, dryRun
        )
    }

    package func perform(on node: RunningNode) async throws(APIError) -> DutiesModel {
        let source: SeedSource =
            fileKeyBase64.map { .backup(path: file, fileKey: [UInt8](base64: $0) ?? []) }
            ?? .snapshot(path: file, secrets: secrets)
        try await node.withDatastore(.refused, fix: "nothing was stopped") {
            datastore throws(HostFailure) in
            try datastore.prepareSeed(from: source, keeps: !dryRun)
        }
        return await ShowDuties().perform(on: node)
    }
}

/// Examines a K3s on this machine that no node manages.
package struct PlanAdoption: NodeOperation {
    package static let route: Route = "GET /v1/cluster/adoption"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> AdoptionPlan {
        try await node.withDatastore(.refused, fix: "nothing was changed") {
            datastore throws(HostFailure) in
            try datastore.planAdoption()
        }
    }
}
