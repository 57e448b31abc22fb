import AccessPolicy
import AdminLog
import HTTPAPI
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// Shows the mesh that the key which decrypts its backups would outlive the servers.
extension AdminSession {
    package func proveOwnerKey() async throws -> AdminOutcome {
        try requireOwner()
        guard try await presentProof(of: key, in: givenPath).isAccepted else {
            throw CommandFailure.refused(
                "this copy of the owner key is on the disk of a server", fix: ProveOwnerKey.fix)
        }
        guard !prompt.isDryRun else { return AdminOutcome("this copy of the owner key counts") }
        // The node of a visit ends with this command, and the ledger has no confirmations.
        try await Task.sleep(for: .seconds(2))
        return AdminOutcome("recorded that the owner key exists apart from the servers")
    }

    /// The risk of entries that let another machine fetch backups. The session's own key counts as
    /// proof if it can.
    func backupRisks(of entries: [AdminEntry]) async throws -> [AdminRisk] {
        let nodes = Array(mesh.members.keys)
        let isNew = zip(mesh.rights(of: nodes), mesh.applying(entries).rights(of: nodes)).contains {
            !$0.access.contains(.backup) && $1.access.contains(.backup)
        }
        guard isNew else { return [] }
        do {
            if try await presentProof(of: key, in: givenPath).isSafe { return [] }
        } catch APIClientError.answered(let problem) where problem.kind == .notFound {
            return []
        }
        return [AdminRisk(.force, ProveOwnerKey.problem, fix: ProveOwnerKey.fix)]
    }

    /// - Parameter file: `nil` for the key store.
    @discardableResult
    func presentProof(of key: AdminKey, in file: String?) async throws -> ProveOwnerKey.Answer {
        let node = try nodeID(await client.ask(ShowStatus()).node.id, "node")
        let store = AdminKeyStore.current.directories
        let isSeparate = file.map { isOnSeparateStorage($0, besides: store) } ?? false
        let proof = OwnerKeyProof(
            holder: isSeparate ? nil : node, meshID: key.meshID,
            signedWith: key.signingKey)
        return try await client.ask(ProveOwnerKey(proof, dryRun: prompt.isDryRun))
    }
}
