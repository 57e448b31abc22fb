import ArgumentParser
import Enrollment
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
        let revocation = try Revocation(
            machines: machines, throughSerial: serial, issuers: issuer, beforeEpoch: beforeEpoch,
            status: status)
        _ = try await client.ask(RevokeMembership(signedEntry: revocation.signed(with: key)))
        try output.show(revocation) { revocation.text }
    }
}
