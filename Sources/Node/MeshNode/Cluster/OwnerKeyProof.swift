import Cryptography
import Ledger
import MeshBase

/// The owner key's signed statement about where a copy of it is. Backups are useless without a copy
/// that outlives the servers. docs/development/protocols/backups.md has the layout.
package struct OwnerKeyProof: Hashable, Sendable {
    /// The key in the ledger bucket `cluster`.
    package static let key: String = "owner-key"
    private static let version: UInt8 = 1

    /// The machine whose disk has the copy; `nil` for separate storage.
    package let holder: NodeID?
    private let signature: Signature

    package init(holder: NodeID?, meshID: [UInt8], signedWith key: SigningKey) {
        self.holder = holder
        signature = key.sign(Self.statement(holder, meshID))
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == Self.version else { throw .field("version") }
        let id = try reader.readBytes32()
        holder = id == .zero ? nil : NodeID(id)
        signature = try reader.readSignature()
    }

    package var encoded: [UInt8] {
        [Self.version] + (holder?.bytes ?? .zero).bytes + signature.bytes
    }

    /// - Parameter isSafe: whether a machine's disk would outlive the servers.
    package func holds(for owner: NodeID, meshID: [UInt8], isSafe: (NodeID) -> Bool) -> Bool {
        holder.map(isSafe) != false
            && signature.isValid(for: Self.statement(holder, meshID), by: owner)
    }

    private static func statement(_ holder: NodeID?, _ meshID: [UInt8]) -> [UInt8] {
        Array("edgevpn owner key copy 1".utf8) + meshID + (holder?.bytes ?? .zero).bytes
    }
}

extension Node {
    /// Whether the key that decrypts backups is known to outlive the servers. The key of an edgevpn
    /// token is as safe as that token, which a rebuild needs anyway.
    package var isOwnerKeySafe: Bool {
        configuration.token.derivedOwnerKey?.publicKey == adminLog.state.owner
            || publishedKeyProofs.contains(where: accepts)
    }

    /// A proof that depends on no machine, and that must therefore outlast its publisher.
    package var separateKeyProof: OwnerKeyProof? {
        publishedKeyProofs.filter { $0.holder == nil }.first(where: accepts)
    }

    /// A copy on a machine stops counting when that machine is removed or becomes a server.
    package func accepts(_ proof: OwnerKeyProof) -> Bool {
        let servers = cluster.servers
        return proof.holds(for: adminLog.state.owner, meshID: configuration.token.meshID) {
            guard $0 == id else { return members[$0] != nil && !servers.contains($0) }
            return servers.isEmpty ? !cluster.runsDatastore : !servers.contains($0)
        }
    }

    private var publishedKeyProofs: [OwnerKeyProof] {
        records.ledger.entries(bucket: LedgerBucket.cluster).filter { $0.key == OwnerKeyProof.key }
            .compactMap { try? OwnerKeyProof(decoding: $0.value) }
    }
}
