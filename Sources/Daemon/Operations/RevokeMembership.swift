import HTTPAPI
import Ledger
import MeshBase
import MeshNode

/// Accepts a revocation, a ledger entry signed with the admin key, and replicates it.
package struct RevokeMembership: NodeOperation, Codable {
    package static let route: Route = "POST /v1/withdrawals"

    /// The signed entry, standard base64.
    private let entryBase64: String

    package init(signedEntry: [UInt8]) { entryBase64 = signedEntry.base64 }

    package func perform(on node: RunningNode) async throws(APIError) -> EmptyAnswer {
        guard let bytes = [UInt8](base64: entryBase64) else {
            throw APIError(
                .invalid, "entryBase64 is not base64", fix: "use `edgevpn-swift withdraw`")
        }
        guard let entry = try? LedgerEntry(decoding: bytes) else {
            throw APIError(
                .invalid, "entryBase64 is not a valid ledger entry",
                fix: "use `edgevpn-swift withdraw`")
        }
        try await node.write { state throws(APIError) in
            if let reason = state.records.adopt(entry, &state.context) {
                throw Self.refusal(reason)
            }
        }
        return EmptyAnswer()
    }

    private static func refusal(_ reason: LedgerDropReason) -> APIError {
        switch reason {
        case .quarantine:
            APIError(
                .refused,
                "this node quarantined the revocation after it crashed while processing it",
                fix: "upgrade the node, then delete the file named quarantine from its state "
                    + "directory")
        case .ownerFull:
            APIError(
                .unavailable, "the ledger has reached its revocation limit",
                fix: "specify only machines, or use `edgevpn-swift revoke` or `edgevpn-swift token "
                    + "close`; these commands use the admin log")
        case .ledgerFull, .rate:
            APIError(
                .unavailable, "the ledger cannot accept more revocations",
                fix: "revoke several machines in one command, or revoke the issuer")
        case .policy, .signature, .malformed, .certificate, .noCertificate, .stranger, .busy,
            .unexpected, .forgotten:
            APIError(
                .refused, "the entry is not signed with this mesh's admin key",
                fix: "pass the --admin-key file that `token new` wrote for this mesh")
        }
    }
}
