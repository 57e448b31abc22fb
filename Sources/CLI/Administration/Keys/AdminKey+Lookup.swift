import HTTPAPI
import MeshBase
import MeshNode
import Operations
import ProcessSupport

extension AdminKey {
    /// Reads `file`, or else finds one of the `accepted` keys in the key store.
    /// By default, only the owner key is accepted.
    package static func find(
        in file: String?, for client: APIClient, accepted: (TrustModel) -> [String] = { [$0.owner] }
    ) async throws -> AdminKey {
        if let file { return try AdminKeyFile.read(file) }
        let trust = try await client.trust()
        return try AdminKeyStore.current.find(meshID: trust.meshBytes, accepted: accepted(trust))
            .key
    }

    func require(meshID other: String?) throws(CommandFailure) {
        guard other == meshID.hex else {
            throw .usageError(
                "--admin-key", "this admin key belongs to a different mesh",
                fix: "use the admin key that was created with this mesh's token")
        }
    }
}

extension AdminKeyStore {
    /// Reports the owner key if it is on the same machine as the node. The node cannot check this,
    /// because it never reads the key store.
    package func findings(for client: APIClient) async -> [Diagnostic] {
        if case .tcp(let address) = client.address, !address.ip.isLoopback { return [] }
        guard let trust = try? await client.trust(),
            let owner = try? find(meshID: trust.meshBytes, accepted: [trust.owner])
        else { return [] }
        return [
            Diagnostic(
                .ownerKeyOnMember,
                "the owner key is in \(owner.path), so a thief of this machine would own the mesh")
        ]
    }
}
