import Cryptography
import Ledger
import Membership
import MeshBase
import Operations
import ProcessSupport

/// The machines, issuers and epochs that one `revoke` command revokes.
package struct Revocation: Encodable {
    /// Node IDs.
    private var machines: [String] = []
    private let issuers: [String]
    private let beforeEpoch: UInt32?
    private var list = RevocationList()

    private enum CodingKeys: CodingKey { case machines, issuers, beforeEpoch }

    /// - Parameter names: hostnames, node IDs or node ID prefixes, which are looked up in `status`.
    package init(
        machines names: [String], throughSerial serial: UInt64?, issuers: [String],
        beforeEpoch: UInt32?, status: StatusModel
    ) throws(CommandFailure) {
        self.issuers = issuers
        self.beforeEpoch = beforeEpoch
        for name in names {
            let id = try resolve(name, in: status)
            machines.append("\(id)")
            list.revoke(id, throughSerial: serial ?? .max)
        }
        for text in issuers { list.withdraw(issuer: try nodeID(text, option: "--issuer")) }
        if let beforeEpoch { list.raiseMinimumEpoch(to: beforeEpoch) }
        guard list.serials.count + list.issuers.count <= RevocationList.limit else {
            throw CommandFailure.usageError(
                "revoke",
                "cannot revoke more than \(RevocationList.limit) machines and issuers at once",
                fix: "split the list across several commands")
        }
    }

    /// Returns the encoded ledger entry.
    package func signed(with key: AdminKey) -> [UInt8] {
        let value = list.encode()
        return LedgerEntry.policy(
            key: "withdrawn-\(Array(sha256(value).bytes.prefix(16)).hex)", value: value,
            meshID: key.meshID, rootKey: key.rootKey
        ).encode()
    }

    package var text: String {
        (machines.map { "machine \($0) revoked" } + issuers.map { "issuer \($0) revoked" }
            + (beforeEpoch.map { ["epochs before \($0) revoked"] } ?? [])).joined(separator: "\n")
    }

    /// Resolves a known peer's hostname or ID prefix, or any full node ID.
    private func resolve(_ name: String, in status: StatusModel) throws(CommandFailure) -> NodeID {
        if name.utf8.count == 64 { return try nodeID(name, option: "revoke") }
        guard name.lowercased() != status.node.hostname.lowercased() else {
            throw .usageError(
                "revoke", "\(name) is the node that this command is connected to",
                fix: "connect to another node with --api, or specify the full node ID")
        }
        let matches = status.peers.filter {
            $0.hostname?.lowercased() == name.lowercased()
                || (name.count >= 4 && $0.id.hasPrefix(name.lowercased()))
        }
        guard matches.count == 1, let match = matches.first else {
            throw .usageError(
                "revoke",
                matches.isEmpty
                    ? "no known machine matches \(name.prefix(80))"
                    : "several machines match \(name.prefix(80))",
                fix: "specify the node ID; run `edgevpn-swift peers --json` to list the IDs")
        }
        return try nodeID(match.id, option: "revoke")
    }

    private func nodeID(_ text: String, option: String) throws(CommandFailure) -> NodeID {
        guard let bytes = [UInt8](hex: text.lowercased()), let id = Bytes32(bytes) else {
            throw .usageError(
                option, "\(text.prefix(80)) is not a valid ID",
                fix: "use an ID of 64 hexadecimal digits")
        }
        return NodeID(id)
    }
}
