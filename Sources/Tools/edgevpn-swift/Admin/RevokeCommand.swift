import Administration
import ArgumentParser
import ProcessSupport

struct RevokeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Lock a lost or stolen machine out permanently. Requires the admin key.",
        discussion: """
            The command shows the machine and the other members, and asks for confirmation. It \
            then revokes the machine, closes the token and the invitations that the machine used \
            or sponsors, and rotates the discovery secret. The servers remove the machine from \
            the datastore. The other members keep their connections, but new machines need an \
            invitation afterward.

            Examples:

              edgevpn-swift revoke gamma
              edgevpn-swift revoke gamma --keep alpha,beta --yes
            """)

    @Argument(help: "The machines to revoke, by hostname, node ID or node ID prefix.")
    var machines: [String] = []

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Keep these members and the local node, and revoke all others. Required with --yes.",
            valueName: "a,b"))
    var keep: [String] = []

    @OptionGroup var confirmation: ConfirmationOptions

    @Flag(name: .long, help: "With --yes, revoke even if the datastore loses its quorum.")
    var force = false

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Wait up to this long for the members and the datastore to apply the revocation.",
            valueName: "seconds"))
    var wait: UInt16 = 30

    @OptionGroup(visibility: .hidden) var certificates: CertificateSelection
    @OptionGroup var admin: AdminOptions

    func run() async throws {
        // Scripts that use `revoke` as another name for `withdraw` keep working.
        let usesOwnOptions = confirmation.yes || !keep.isEmpty
        let isScript = admin.key.adminKey != nil && !Prompt.hasTerminal
        if !usesOwnOptions, isScript || !certificates.isEmpty {
            try await certificates.withdraw(machines, force: force, admin)
            return printError(
                "warning: this form of `revoke` acts like `withdraw`, so a machine that has the "
                    + "token can return with a new identity; to prevent that, use --keep and --yes")
        }
        guard certificates.isEmpty, !machines.isEmpty else {
            throw CommandFailure.usageError(
                "revoke", "the command requires machines, and no other selection",
                fix: "specify a hostname or a node ID; for an issuer or an epoch, use `withdraw`")
        }
        try await admin.run {
            try await $0.revoke(
                machines, keep: keep.ifGiven, force: force, wait: .seconds(wait),
                prompt: confirmation.prompt)
        }
    }
}
