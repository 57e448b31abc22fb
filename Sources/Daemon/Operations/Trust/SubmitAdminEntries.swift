import AdminLog
import Cryptography
import HTTPAPI
import MeshBase
import MeshNode

/// Applies the signed entries of one command, all or none, and replicates them.
package struct SubmitAdminEntries: NodeOperation, Codable {
    package static let route: Route = "POST /v1/admin-log"

    private let entriesBase64: String
    /// The new discovery secret, if there is a `rotate` entry.
    private let secretBase64: String?

    package init(_ command: AdminCommand) {
        entriesBase64 = AdminEntry.encode(batch: command.entries).base64
        secretBase64 = command.secret?.exposedCopy().base64
    }

    package func perform(on node: RunningNode) async throws(APIError) -> AdminImportModel {
        let command = AdminCommand(entries: try decodeEntries(entriesBase64), secret: try secret())
        await node.prepareRevocation(of: await revoked(by: command, on: node))
        let result = try await node.write { $0.trust.submit(command, &$0.context) }
        // The later entries of a command fail because the first did.
        if let reason = command.entries.lazy.compactMap({ result.rejected[$0.hash] }).first {
            throw APIError(
                .refused, "the node rejected an entry: \(reason)", fix: "nothing was changed")
        }
        return AdminImportModel(result)
    }

    /// The nodes that an admin revokes with `command`. Other entries must have no effect.
    private func revoked(by command: AdminCommand, on node: RunningNode) async -> [NodeID] {
        let (state, meshID) = await node.runtime.read {
            ($0.adminLog.state, $0.configuration.token.meshID)
        }
        return command.entries.flatMap { entry -> [NodeID] in
            guard case .revoke(let nodes, _) = entry.body, state.isAdmin(entry.signer),
                entry.isAuthentic(meshID: meshID)
            else { return [] }
            return nodes.sorted()
        }
    }

    private func secret() throws(APIError) -> SecretBytes? {
        guard let secretBase64 else { return nil }
        guard let bytes = [UInt8](base64: secretBase64), bytes.count == SecretBytes.count else {
            throw APIError(
                .invalid, "secretBase64 is not 32 bytes in base64",
                fix: "use `edgevpn-swift rotate`")
        }
        return SecretBytes(copying: bytes)
    }
}

/// Applies the valid ones among entries that another node exported.
package struct ImportAdminLog: NodeOperation, Codable {
    package static let route: Route = "POST /v1/admin-log/import"

    private let entriesBase64: String

    package init(_ entries: [AdminEntry]) {
        entriesBase64 = AdminEntry.encode(batch: entries).base64
    }

    package func perform(on node: RunningNode) async throws(APIError) -> AdminImportModel {
        let entries = try decodeEntries(entriesBase64)
        return AdminImportModel(
            try await node.write { $0.trust.merge(entries, &$0.context) })
    }
}

/// The result of storing entries, by entry hash.
package struct AdminImportModel: Codable, Hashable, Sendable {
    package var added: [String] = []
    /// The entries that the node had already, or that a checkpoint has discarded.
    package var known: [String] = []
    /// The reason for each rejection.
    package var rejected: [String: String] = [:]

    package init() {}

    init(_ result: AdminImport) {
        added = result.added.map { "\($0)" }
        let retired = result.rejected.filter { $1 == .retired }.keys.sorted()
        known = (result.known + retired).map { "\($0)" }
        for (hash, reason) in result.rejected where reason != .retired {
            rejected["\(hash)"] = "\(reason)"
        }
    }
}

func decodeEntries(_ text: String) throws(APIError) -> [AdminEntry] {
    guard let bytes = [UInt8](base64: text), let entries = try? AdminEntry.decode(batch: bytes)
    else {
        throw APIError(
            .invalid, "entriesBase64 is not a list of admin log entries in base64",
            fix: "send the entriesBase64 of GET /v1/admin-log, or use a command that signs entries")
    }
    return entries
}
