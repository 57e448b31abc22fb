import Administration
import ArgumentParser
import ProcessSupport

struct WithdrawCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "withdraw",
        abstract: "Revoke certificates without closing the token. Requires the admin key.",
        discussion: """
            Every node that receives the revocation closes its sessions with the machine, deletes \
            the machine's ledger entries and DNS name, and forwards the revocation to its peers. \
            The command asks only if it has further effects, and you cannot undo it. --issuer and \
            --before-epoch require --force.

            A machine that has the token can return with a new identity. To lock out a stolen \
            machine, use `revoke`.

            Example:

              edgevpn-swift withdraw laptop
            """)

    @Argument(help: "The machines to revoke, by hostname, DNS name, address or node ID.")
    var machines: [String] = []

    @Option(
        help: ArgumentHelp(
            "Revoke only certificates up to this serial number. (default: all of the "
                + "machine's certificates)",
            valueName: "number"))
    var serial: UInt64?

    @Option(
        help: ArgumentHelp(
            "Revoke the issuer with this public key, and every machine that it certified.",
            valueName: "id"))
    var issuer: [String] = []

    @Option(
        help: ArgumentHelp(
            "Revoke all certificates from epochs before this one.", valueName: "number"))
    var beforeEpoch: UInt32?

    @OptionGroup var admin: AdminOptions

    func run() async throws {
        guard !machines.isEmpty || !issuer.isEmpty || beforeEpoch != nil else {
            throw CommandFailure.usageError(
                "withdraw", "nothing to revoke is specified",
                fix: "specify machines, --issuer ID or --before-epoch NUMBER")
        }

        guard
            admin.consent.force || admin.consent.plan.dryRun
                || (issuer.isEmpty && beforeEpoch == nil)
        else {
            throw CommandFailure.refused(
                "revoking an issuer or an epoch can lock out every machine, including this one",
                fix: "add --dry-run to see the plan, or --force to revoke it anyway")
        }
        let withdrawal = try await Withdrawal.perform(
            machines: machines, throughSerial: serial, issuers: issuer, beforeEpoch: beforeEpoch,
            keyFile: admin.key.adminKey, client: admin.node.client(), prompt: admin.consent.prompt)
        try admin.output.show(withdrawal) { withdrawal.text }
    }
}
