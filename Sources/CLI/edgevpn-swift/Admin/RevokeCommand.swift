import Administration
import ArgumentParser

struct RevokeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Lock a lost or stolen machine out permanently. Requires the admin key.",
        discussion: """
            The command shows the machine and the other members, and asks for confirmation. It \
            then revokes the machine, closes the token and the invitations that the machine used \
            or sponsors, and rotates the discovery secret. The servers remove the machine from \
            the datastore. If it has ever been in the cluster, the cluster's ports are closed \
            outside the mesh. The other members keep their connections, but new machines need an \
            invitation afterward.

            Examples:

              edgevpn-swift revoke gamma
              edgevpn-swift revoke gamma --keep alpha,beta --yes
            """)

    @Argument(help: "The machines to revoke, by hostname, DNS name, address or node ID.")
    var machines: [String]

    @Option(
        help: ArgumentHelp(
            "Keep these members and the local node, and revoke all others; all keeps every "
                + "member. Required with --yes.",
            valueName: "a,b"))
    var keep: [String] = []
    @Flag(help: "Close every open invitation too, in case the machine has one.")
    var closeInvitations = false

    @Option(
        help: ArgumentHelp(
            "Wait up to this long for the members and the datastore to apply the revocation.",
            valueName: "seconds"))
    var wait: UInt16 = 30

    @OptionGroup var admin: AdminOptions

    func run() async throws {
        try await admin.run {
            try await $0.revoke(
                machines, keep: keep.ifGiven, closesInvitations: closeInvitations,
                wait: .seconds(wait))
        }
    }
}
