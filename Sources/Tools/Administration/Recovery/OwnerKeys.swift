import Cryptography
import MeshBase
import MeshNode
import ProcessSupport

/// Finds the owner key for a recovery: in `--admin-key`, in the key store, or in an edgevpn token,
/// from which every holder can derive it.
package struct OwnerKeys {
    private var files: [String]
    private let tokens: () throws -> [NetworkToken]

    /// - Parameter tokens: the tokens that may be this mesh's.
    package init(file: String?, tokens: @escaping () throws -> [NetworkToken]) {
        (files, self.tokens) = (file.map { [$0] } ?? [], tokens)
    }

    package mutating func add(file: String?) { files += file.map { [$0] } ?? [] }

    var advice: String {
        (files.isEmpty ? "" : "the key in \(files.joined(separator: " and ")) is different; ")
            + "pass the owner key with --admin-key FILE, or an edgevpn or Kairos token with --token-file FILE"
    }

    func all(of meshID: [UInt8]) throws -> [AdminKey] {
        let given = try files.map { try AdminKeyFile.read($0) }
        return try given.filter { $0.meshID == meshID }
            + AdminKeyStore.current.keys(of: meshID).map(\.key)
            + derived(for: meshID)
    }

    func derived(for meshID: [UInt8]) throws -> [AdminKey] {
        try tokens().filter { $0.meshID == meshID }.compactMap(\.derivedOwnerKey).map {
            AdminKey($0, meshID: meshID)
        }
    }

    func require(owner: String, of meshID: [UInt8]) throws -> AdminKey {
        guard let key = try all(of: meshID).first(where: { "\($0.id)" == owner }) else {
            throw CommandFailure.usageError(
                "--admin-key",
                "this command needs the mesh's owner key \(shortID(owner)), which was not found",
                fix: advice + "; if the key is lost, run `edgevpn-swift admin new`")
        }
        return key
    }
}
