import Consensus
import HTTPAPI
import MeshBase
import MeshNode

/// Shows the founding and the datastore with the certificates that prove them.
package struct ShowCluster: NodeOperation {
    package static let route: Route = "GET /v1/cluster"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> ClusterStatusModel {
        let status = await node.runtime.judgedStatus()
        return ClusterStatusModel(status, cluster: await node.clusterModel(status))
    }
}

/// The answer of `cluster status`.
package struct ClusterStatusModel: Codable, Hashable, Sendable {
    package var cluster: ClusterModel
    /// The policy from the token, in words such as `count, 5 machines, 3 servers, 1 disk loss`.
    package var policy: String?
    /// The newest decision certificates of this generation.
    package var certificates: [DecisionModel]
    /// Node ids of `cluster` to hostnames, for people.
    package var hostnames: [String: String]
    /// Where the datastore answers, such as `https://10.1.7.9:2379`.
    package var endpoints: [String]?
    /// The mesh id in hexadecimal digits, for signing a reset.
    package var meshID: String?
    /// The hash of the policy in hexadecimal digits; absent without a policy.
    package var policyHash: String?
    package var explanation: ExplanationModel?

    package init(_ status: NodeStatus, cluster: ClusterModel) {
        self.cluster = cluster
        policy = status.policy.map(describe)
        certificates = [status.founding.claimCertificate, status.founding.readyCertificate]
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

/// One decision of the quorum and who signed it.
package struct DecisionModel: Codable, Hashable, Sendable {
    /// `claim` or `outcome`.
    package var register: String
    package var generation: Int
    /// The decided value in words: the owner's id, or `ready ...`/`abandoned`.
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

/// The founding in words for a person.
package struct ExplanationModel: Codable, Hashable, Sendable {
    /// How things stand, sentence by sentence.
    package var facts: [String]
    /// What a person can do next, sentence by sentence; empty when nothing needs doing.
    package var next: [String]

    package init(facts: [String] = [], next: [String] = []) {
        self.facts = facts
        self.next = next
    }
}

private func describe(_ policy: GenesisPolicy) -> String {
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
    return "\(mode): \(policy.voterLimit) voters of which \(policy.quorum) must agree, "
        + "\(policy.diskLosses) may lose their disk, \(policy.servers) servers"
}
