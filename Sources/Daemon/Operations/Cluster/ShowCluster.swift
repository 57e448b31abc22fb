import AdminLog
import Bootstrap
import HTTPAPI
import MeshBase
import MeshNode
import ProcessSupport

/// Shows the status of the bootstrap and the datastore, with the decision certificates.
package struct ShowCluster: NodeOperation {
    package static let route: Route = "GET /v1/cluster"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> ClusterStatusModel {
        let status = await node.runtime.statusWithFindings()
        var model = ClusterStatusModel(status, cluster: await node.clusterModel(status))
        if let servers = await node.runtime.read({ $0.adminLog.state.serverCount }) {
            model.policy?.append("; since scaled to \(counted(servers.count, "server"))")
        }
        return model
    }
}

/// The response of `cluster status`.
package struct ClusterStatusModel: Codable, Hashable, Sendable {
    package var cluster: ClusterModel
    /// A description of the token's policy, such as `count, 5 machines, 3 servers, 1 disk loss`.
    package var policy: String?
    /// The newest decision certificates of this generation.
    package var certificates: [DecisionModel]
    /// Hostnames for the node IDs in `cluster`.
    package var hostnames: [String: String]
    /// The datastore's client URLs, such as `https://10.1.7.9:2379`.
    package var endpoints: [String]?
    /// The mesh id in hexadecimal digits, for signing a reset.
    package var meshID: String?
    /// The hash of the policy in hexadecimal digits; absent without a policy.
    package var policyHash: String?
    package var explanation: ExplanationModel?

    package init(_ status: NodeStatus, cluster: ClusterModel) {
        self.cluster = cluster
        policy = status.policy.map(describe)
        certificates = [
            status.bootstrapping.claimCertificate, status.bootstrapping.readyCertificate,
        ]
        .compactMap { $0 }.map(DecisionModel.init)
        hostnames = Dictionary(status.names.map { ("\($0.key)", $0.value) }) { first, _ in first }
        let addresses = status.cluster.members.compactMap(\.ipv4)
        if !addresses.isEmpty { endpoints = addresses.map { "https://\($0):2379" } }
        meshID = status.meshID.hex
        policyHash = status.policy.map { $0.hash.bytes.hex }
        explanation = ExplanationModel(
            facts: status.explanation.facts, next: status.explanation.next)
    }
}

/// A quorum decision and its signers.
package struct DecisionModel: Codable, Hashable, Sendable {
    /// `claim` or `outcome`.
    package var register: String
    package var generation: Int
    /// The decided value as text: the owner's ID, `ready ...` or `abandoned`.
    package var value: String
    package var ballot: UInt64?
    /// The signers' node ids, sorted.
    package var signers: [String]
    /// The certificate itself, standard base64.
    package var certificateBase64: String?

    init(_ certificate: DecisionCertificate) {
        let statement = certificate.statement
        register = "\(statement.register)"
        generation = Int(statement.generation)
        value =
            switch statement.value {
            case .claim(let claim): "owner \(claim.owner)"
            case .outcome(.ready(let owner, let authority, _)):
                "ready, founded by \(owner) with certificate authority \(authority)"
            case .outcome(.abandoned): "abandoned"
            }
        ballot = UInt64(statement.ballot.round)
        signers = certificate.votes.map { "\($0.voter)" }
        certificateBase64 = certificate.encoded.base64
    }
}

/// A human-readable explanation of the bootstrap status.
package struct ExplanationModel: Codable, Hashable, Sendable {
    /// The current status, one sentence per element.
    package var facts: [String]
    /// The operator's next steps, one sentence per element; empty if no action is needed.
    package var next: [String]

    package init(facts: [String] = [], next: [String] = []) {
        self.facts = facts
        self.next = next
    }
}

private func describe(_ policy: BootstrapPolicy) -> String {
    let mode =
        switch policy.mode {
        case .count: "count"
        case .voters: "voters"
        case .designated(let node): "designated \(node.short)"
        case .single: "single"
        case .external: "external"
        }
    if case .designated(let node) = policy.mode, policy.voterLimit == 1 {
        return "\(node.short) bootstraps the cluster, the others join"
    }
    return "\(mode): \(policy.quorum) of \(counted(policy.voterLimit, "voter")) elect the founder; "
        + "\(counted(policy.servers, "server")); tolerates "
        + "\(counted(policy.diskLosses, "lost disk")) during the bootstrap"
}
