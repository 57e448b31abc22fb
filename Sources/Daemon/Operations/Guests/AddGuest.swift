import Cryptography
import HTTPAPI
import MeshBase
import MeshNode

/// Adds a guest, which connects with a standard WireGuard client, and replicates it to all members.
package struct AddGuest: NodeOperation, Codable {
    package static let route: Route = "POST /v1/guests"

    /// One DNS label.
    let name: String
    /// In standard base64. The private key is never sent.
    let publicKey: String
    /// Whether the guest may use an exit node. Absent means no.
    let allowExit: Bool?

    package init(name: String, publicKey: StaticPublicKey, allowExit: Bool = false) {
        self.name = name
        self.publicKey = "\(publicKey)"
        self.allowExit = allowExit ? true : nil
    }

    package func perform(on node: RunningNode) async throws(APIError) -> GuestAccessModel {
        guard let bytes = [UInt8](base64: publicKey), let key = Bytes32(bytes) else {
            throw APIError(
                .invalid, "the public key must be 32 bytes in standard base64",
                fix: "use the output of `wg pubkey`")
        }
        let guest = try await node.write { state throws(GuestProblem) in
            try state.addGuest(name, key: StaticPublicKey(key), allowsExit: allowExit ?? false)
        } refusing: {
            APIError($0)
        }
        return try await node.guestAccess(guest, via: nil)
    }
}
