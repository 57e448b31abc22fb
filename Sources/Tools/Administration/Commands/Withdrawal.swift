import AdminLog
import Cryptography
import HTTPAPI
import Ledger
import Membership
import MeshBase
import Operations
import ProcessSupport

/// The machines, issuers and epochs that one `withdraw` command revokes. It closes no credential.
package struct Withdrawal: Encodable {
    /// Node IDs.
    private var machines: [String] = []
    private let issuers: [String]
    private let beforeEpoch: UInt32?
    private var list = RevocationList()

    private enum CodingKeys: CodingKey { case machines, issuers, beforeEpoch }

    /// - Parameter names: hostnames, node IDs or node ID prefixes, which are looked up in `status`.
    private init(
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
        for text in issuers { list.withdraw(issuer: try nodeID(text, "--issuer")) }
        if let beforeEpoch { list.raiseMinimumEpoch(to: beforeEpoch) }
        guard list.serials.count + list.issuers.count <= RevocationList.limit else {
            throw CommandFailure.usageError(
                "withdraw",
                "cannot revoke more than \(RevocationList.limit) machines and issuers at once",
                fix: "split the list across several commands")
        }
    }

    /// Revokes in the ledger with the root key, and in the admin log with any other admin key.
    ///
    /// - Parameter keyFile: `nil` to look in the key store.
    package static func perform(
        machines: [String], throughSerial serial: UInt64?, issuers: [String], beforeEpoch: UInt32?,
        keyFile: String?, client: APIClient
    ) async throws -> Withdrawal {
        let key =
            if let keyFile { try AdminKeyFile.read(keyFile) } else {
                try await AdminKey.stored(for: client) { [$0.owner] + $0.admins }
            }
        let withdrawal = try Withdrawal(
            machines: machines, throughSerial: serial, issuers: issuers, beforeEpoch: beforeEpoch,
            status: try await client.ask(ShowStatus()))
        guard let trust = try await client.trustIfSupported(), "\(key.id)" != trust.root,
            ([trust.owner] + trust.admins).contains("\(key.id)")
        else {
            _ = try await client.ask(RevokeMembership(withdrawal.list, key: key))
            return withdrawal
        }
        guard serial == nil, issuers.isEmpty, beforeEpoch == nil else {
            throw CommandFailure.refused(
                "only the key that created the token can revoke a serial number, an issuer or an "
                    + "epoch", fix: "specify only machines, or run `edgevpn-swift token close`")
        }
        try await AdminSession(client, trust: trust, log: client.ask(ShowAdminLog()), key: key)
            .submit {
                try $0.withdraw(Set(withdrawal.list.serials.keys), secret: $1)
            }
        return withdrawal
    }

    package var text: String {
        (machines.map { "machine \($0) revoked" } + issuers.map { "issuer \($0) revoked" }
            + (beforeEpoch.map { ["epochs before \($0) revoked"] } ?? [])).joined(separator: "\n")
    }

    /// Resolves a known peer's hostname or ID prefix, or any full node ID.
    private func resolve(_ name: String, in status: StatusModel) throws(CommandFailure) -> NodeID {
        if name.utf8.count == 64 { return try nodeID(name, "withdraw") }
        guard name.lowercased() != status.node.hostname.lowercased() else {
            throw .usageError(
                "withdraw", "\(name) is the node that this command is connected to",
                fix: "connect to another node with --api, or specify the full node ID")
        }
        let matches = status.peers.filter {
            $0.hostname?.lowercased() == name.lowercased()
                || (name.count >= 4 && $0.id.hasPrefix(name.lowercased()))
        }
        guard matches.count == 1, let match = matches.first else {
            throw .usageError(
                "withdraw",
                matches.isEmpty
                    ? "no known machine matches \(name.prefix(80))"
                    : "several machines match \(name.prefix(80))",
                fix: "specify the node ID; run `edgevpn-swift peers --json` to list the IDs")
        }
        return try nodeID(match.id, "withdraw")
    }
}

extension RevokeMembership {
    init(_ list: RevocationList, key: AdminKey) {
        let value = list.encode()
        let entry = LedgerEntry.policy(
            key: "withdrawn-\(Array(sha256(value).bytes.prefix(16)).hex)", value: value,
            meshID: key.meshID, rootKey: key.signingKey)
        self.init(signedEntry: entry.encode())
    }
}
