import ArgumentParser
import Cryptography
import Ledger
import Membership
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// Revokes membership with the admin key that `token new --admin-key` saved.
struct RevokeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Revoke machines, issuers or earlier epochs. Requires the admin key.",
        discussion: """
            Every node that receives the revocation closes its sessions with the machine, deletes \
            the machine's ledger entries and DNS name, and forwards the revocation to its peers. \
            You cannot undo a revocation.

            A stolen machine that also has the token can create a new identity. In that case, \
            revoke the token's issuer as well.

            Example:

              edgevpn-swift revoke laptop --admin-key admin.key
            """,
        aliases: ["withdraw"])

    @Argument(help: "The machines to revoke, by hostname, node ID or node ID prefix.")
    var machines: [String] = []

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Revoke only certificates up to this serial number. (default: all of the "
                + "machine's certificates)",
            valueName: "number"))
    var serial: UInt64?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Revoke the issuer with this public key, and every machine that it certified.",
            valueName: "id"))
    var issuer: [String] = []

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Revoke all certificates from epochs before this one.", valueName: "number"))
    var beforeEpoch: UInt32?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Read the admin key from this file, which `token new --admin-key` created.",
            valueName: "file"))
    var adminKey: String

    @Flag(
        name: .long, help: "Confirm --issuer or --before-epoch, which can lock out every machine.")
    var force = false

    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions

    private struct Answer: Codable {
        var machines: [String]
        var issuers: [String]
        var beforeEpoch: UInt32?
    }

    func run() async throws {
        guard !machines.isEmpty || !issuer.isEmpty || beforeEpoch != nil else {
            throw CommandFailure.usageError(
                "revoke", "nothing to revoke is specified",
                fix: "specify machines, --issuer ID or --before-epoch NUMBER")
        }
        guard force || (issuer.isEmpty && beforeEpoch == nil) else {
            throw CommandFailure.refused(
                "revoking an issuer or an epoch can lock out every machine, including this one",
                fix: "add --force to revoke it anyway")
        }
        let key = try AdminKeyFile.read(adminKey)
        let client = try node.client()
        let status = try await client.ask(ShowStatus())
        var list = RevocationList()
        var withdrawn: [String] = []
        for name in machines {
            let id = try resolve(name, in: status)
            withdrawn.append("\(id)")
            list.revoke(id, throughSerial: serial ?? .max)
        }
        for text in issuer { list.withdraw(issuer: try nodeID(text, option: "--issuer")) }
        if let beforeEpoch { list.raiseMinimumEpoch(to: beforeEpoch) }
        guard list.serials.count + list.issuers.count <= RevocationList.limit else {
            throw CommandFailure.usageError(
                "revoke",
                "cannot revoke more than \(RevocationList.limit) machines and issuers at once",
                fix: "split the list across several commands")
        }
        let value = list.encode()
        let entry = LedgerEntry.policy(
            key: "withdrawn-\(Array(sha256(value).bytes.prefix(16)).hex)", value: value,
            meshID: key.meshID, rootKey: key.rootKey)
        _ = try await client.ask(RevokeMembership(signedEntry: entry.encode()))
        let answer = Answer(machines: withdrawn, issuers: issuer, beforeEpoch: beforeEpoch)
        try output.show(answer) {
            (withdrawn.map { "machine \($0) revoked" }
                + issuer.map { "issuer \($0) revoked" }
                + (beforeEpoch.map { ["epochs before \($0) revoked"] } ?? []))
                .joined(separator: "\n")
        }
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
