import ClusterHost
import ClusterPlan
import Consensus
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
        return await node.runtime.read { DutiesModel($0.dutyReport(at: now), of: $0) }
    }
}

/// The duties of the cluster that are tied to machines.
package struct DutiesModel: Codable, Hashable, Sendable {
    /// This machine's value of `--cluster`.
    package var datastore: String
    /// The highest generation of the bootstrap and the leases. A new one must be higher.
    package var generation: UInt32
    /// The certified CA hash; absent until the cluster is ready.
    package var caHash: String?
    /// The certified facts that a new cluster keeps, in standard base64.
    package var factsBase64: String
    /// The hash of the `ready` value, while new machines need a voter to verify it.
    package var unendorsedHash: String?
    /// The node IDs of the bootstrap's voters that are still members.
    package var voters: [String]
    /// Whether a majority of the lease voters is online.
    package var hasLeaseQuorum: Bool
    /// Whether most lease names or changes of lease voters are used up.
    package var areLeasesNearlyFull: Bool
    /// Whether the online machines could elect a founder after a reset.
    package var hasPossibleFounder: Bool
    /// Why this machine cannot be appointed as the founder.
    package var founderProblem: String?
    /// The node IDs of the online machines that have the cluster's data.
    package var onlineServers: [String]
    /// The node IDs of the online machines that could be servers.
    package var possibleServers: [String]

    fileprivate init(_ report: DutyReport, of node: Node) {
        (datastore, generation) = (
            node.configuration.settings.clusterKind.choice, report.generation
        )
        caHash = node.cluster.founding.readyCAHash?.description
        factsBase64 = report.facts.encoded.base64
        unendorsedHash = report.unendorsedHash?.description
        voters = report.voters.map(\.description)
        (hasLeaseQuorum, hasPossibleFounder) = (report.hasLeaseQuorum, report.hasPossibleFounder)
        areLeasesNearlyFull = report.areLeasesNearlyFull
        founderProblem = report.founderProblem
        onlineServers = report.onlineServers.map(\.description)
        possibleServers = report.possibleServers.map(\.description)
    }

    /// Rejects a reset that would discard the cluster and leave no machine that can bootstrap one.
    package func requirePossibleFounder() throws(APIError) {
        guard caHash != nil, !hasPossibleFounder else { return }
        throw APIError(
            .refused, "after a reset, the machines that are online could not elect a founder",
            fix:
                "nothing was changed; start the voters, or add --founder with a machine that can be a server"
        )
    }

    package var facts: GenesisFacts { GenesisFacts(certified: decodeBase64(factsBase64) ?? []) }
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
            fileKeyBase64.map { .backup(path: file, fileKey: decodeBase64($0) ?? []) }
            ?? .snapshot(path: file, secrets: secrets)
        try await node.withEtcd(.refused, fix: "nothing was stopped") {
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
        try await node.withEtcd(.refused, fix: "nothing was changed") {
            datastore throws(HostFailure) in
            try datastore.planAdoption()
        }
    }
}
