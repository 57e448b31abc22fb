import HTTPAPI
import Ledger
import MeshBase
import MeshNode

/// Takes in an entry of the ledger by which the mesh's root key revokes certificates, and spreads it.
package struct RevokeMembership: NodeOperation, Codable {
    package static let route: Route = "POST /v1/withdrawals"

    /// The signed entry, standard base64.
    private let entryBase64: String

    package init(signedEntry: [UInt8]) { entryBase64 = signedEntry.base64 }

    package func perform(on node: RunningNode) async throws(ControlFailure) -> EmptyAnswer {
        guard let bytes = decodeBase64(entryBase64) else {
            throw ControlFailure(
                .invalid, "entryBase64 is not base64", fix: "use `edgevpn-swift withdraw`")
        }
        guard let entry = try? LedgerEntry(decoding: bytes) else {
            throw ControlFailure(
                .invalid, "this is not a ledger entry", fix: "use `edgevpn-swift withdraw`")
        }
        try await node.write { state, now, actions throws(Refusal) in
            if let reason = state.adopt(entry, at: now, into: &actions) {
                throw Refusal(reason: reason)
            }
        } refusing: {
            $0.failure
        }
        return EmptyAnswer()
    }

    private struct Refusal: Error {
        var reason: LedgerDropReason

        var failure: ControlFailure {
            switch reason {
            case .quarantine:
                ControlFailure(
                    .refused,
                    "this node ended while it handled that withdrawal, and leaves it out",
                    fix: "update it, and remove the file quarantine from its state directory")
            case .ownerFull:
                ControlFailure(
                    .unavailable, "the mesh has had all the withdrawals that it can keep",
                    fix: "give the machines that shall stay a token of `edgevpn-swift token new`")
            case .ledgerFull, .rate:
                ControlFailure(
                    .unavailable, "the ledger holds as many withdrawals as it can",
                    fix: "withdraw several machines in one call, or the issuer")
            case .policy, .signature, .malformed, .certificate, .noCertificate, .stranger, .busy,
                .unexpected:
                ControlFailure(
                    .refused, "the entry is not signed by this mesh's root key",
                    fix: "use the --admin-key of this mesh's `token new`")
            }
        }
    }
}
