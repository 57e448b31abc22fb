import HTTPAPI
import MeshBase
import MeshNode
import Runtime

/// Publishes that a copy of the owner key exists apart from the servers.
package struct ProveOwnerKey: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/backups/owner-key"

    package static let problem: String =
        "no copy of the owner key is known apart from the servers, so no backup could be decrypted after their loss"
    package static let fix: String =
        "run `edgevpn-swift admin prove --admin-key FILE` with a copy on removable storage, or on a member that is not a server"

    /// The signed proof, in standard base64; absent to only query.
    let proofBase64: String?
    /// Evaluates the proof without publishing it.
    let dryRun: Bool?

    package init(_ proof: OwnerKeyProof? = nil, dryRun: Bool = false) {
        proofBase64 = proof?.encoded.base64
        self.dryRun = dryRun
    }

    package struct Answer: Codable, Hashable, Sendable {
        /// Whether the proof in the request counts.
        package var isAccepted: Bool
        /// Whether that proof or an earlier one counts.
        package var isSafe: Bool
    }

    package func perform(on node: RunningNode) async throws(APIError) -> Answer {
        let proof = proofBase64.flatMap { [UInt8](base64: $0) }.flatMap {
            try? OwnerKeyProof(decoding: $0)
        }
        let (isAccepted, wasSafe, separate) = await node.runtime.read {
            (proof.map($0.accepts) ?? false, $0.isOwnerKeySafe, $0.separateKeyProof)
        }
        if let proof, isAccepted, dryRun != true {
            await node.runtime.publish(OwnerKeyProof.key, (separate ?? proof).encoded)
        }
        return Answer(isAccepted: isAccepted, isSafe: isAccepted || wasSafe)
    }
}
