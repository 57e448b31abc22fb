import Cryptography
import MeshBase
import MeshNode
import ProcessSupport

/// Finds the owner key for a recovery: in `--admin-key`, in the key store, or in an edgevpn token,
/// from which every holder can derive it.
package struct OwnerKeys {
    private var files: [String]
    let tokens: () throws -> [NetworkToken]
    private var usesStore: Bool = true

    /// - Parameter tokens: the tokens that may be this mesh's.
    package init(file: String?, tokens: @escaping () throws -> [NetworkToken]) {
        files = file.map { [$0] } ?? []
        self.tokens = tokens
    }

    package mutating func add(file: String?) { files += file.map { [$0] } ?? [] }

    /// Without the key store if a file is specified, so that a stored key cannot hide a wrong copy.
    var preferringGiven: OwnerKeys {
        var keys = self
        keys.usesStore = files.isEmpty
        return keys
    }

    /// The keys that the operator has specified.
    var given: [AdminKey] { get throws { try files.map { try AdminKeyFile.read($0) } } }

    var advice: String {
        (files.isEmpty ? "" : "the key in \(files.joined(separator: " and ")) is different; ")
            + "pass the owner key with --admin-key FILE, or an edgevpn or Kairos token with --token-file FILE"
    }

    func all(of meshID: [UInt8]) throws -> [AdminKey] {
        let stored = usesStore ? AdminKeyStore.current.keys(of: meshID) : []
        let previous = (files + stored.map(\.path)).flatMap(AdminKeyFile.previousKeys)
        return try (given + stored.map(\.key) + derived(for: meshID) + previous).filter {
            $0.meshID == meshID
        }
    }

    func derived(for meshID: [UInt8]) throws -> [AdminKey] {
        try tokens().filter { $0.meshID == meshID }.compactMap(\.derivedOwnerKey).map {
            AdminKey($0, meshID: meshID)
        }
    }

    /// - Parameter refusesOthers: whether finding only other keys is a refusal, not a usage error.
    func require(_ owner: NodeID, of meshID: [UInt8], refusesOthers: Bool) throws -> AdminKey {
        let found = try all(of: meshID)
        if let key = found.first(where: { $0.id == owner }) { return key }
        for key in try given { try key.require(meshID: meshID.hex) }
        let text = "this command needs the mesh's owner key \(owner.short), which was not found"
        let fix = advice + "; if the key is lost, run `edgevpn-swift admin new`"
        throw refusesOthers && !found.isEmpty
            ? CommandFailure.refused(text, fix: fix) : .usageError("--admin-key", text, fix: fix)
    }
}
