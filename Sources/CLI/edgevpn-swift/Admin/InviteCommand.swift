import Administration
import ArgumentParser
import Enrollment
import ProcessSupport

struct InviteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "invite",
        abstract: "Create, list and close invitations for new machines.",
        discussion: """
            An invitation is a token that admits a limited number of machines for a limited time, \
            even after the mesh's token is closed.

            Examples:

              edgevpn-swift invite > invitation
              edgevpn-swift invite --group sensors
              edgevpn-swift invite --uses 500 --for ever --sponsor alpha --sponsor beta
            """,
        subcommands: [New.self, List.self, Close.self], defaultSubcommand: New.self)

    struct New: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "new",
            abstract: "Print a new invitation on one line. Requires the admin key.")

        @Option(help: ArgumentHelp("Admit this many machines.", valueName: "count"))
        var uses = 1

        @Option(
            name: .customLong("for"),
            help: ArgumentHelp(
                "Keep the invitation valid for this long, such as 30m or 7d, or for ever.",
                valueName: "duration"))
        var lifetime = "1h"

        @Option(
            help: ArgumentHelp(
                "Let this member grant a share of the uses. It must be online when a machine "
                    + "joins. Can be repeated. (default: the local node)", valueName: "machine"))
        var sponsor: [String] = []

        @Option(
            help: ArgumentHelp(
                "Put the machines into this group of the access policy. Can be repeated. "
                    + "(default: by-token)", valueName: "name"))
        var group: [String] = []

        @Option(
            help: ArgumentHelp(
                "Read the mesh's token from this file. (default: EDGEVPN_TOKEN, then "
                    + "\(InstalledService.tokenFile))", valueName: "file"))
        var tokenFile: String?

        @OptionGroup var admin: AdminOptions

        func run() async throws {
            let lifetime = try AdminSession.lifetime(lifetime)
            let (invitation, outcome) = try await admin.session().invite(
                from: try PairingOffer.readToken(tokenFile), uses: uses, lifetime: lifetime,
                sponsors: sponsor, groups: group)
            guard let invitation else { return try admin.output.show(outcome) { outcome.text } }
            try admin.output.show(invitation) { invitation.token }
            for note in invitation.notes where !admin.output.json { printError(note) }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the invitations and their remaining uses.")

        @OptionGroup var meshes: MeshOptions
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let trust = try await node.client().trust()
            try output.show(trust.invitations) { invitationTable(trust) }
        }
    }

    struct Close: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "close",
            abstract: "Stop an invitation from admitting more machines. Requires the admin key.")

        @Argument(help: "The invitation's ID, as `invite list` prints it.")
        var id: String

        @OptionGroup var closing: ClosingOptions

        func run() async throws { try await closing.close(invitation: id) }
    }
}

extension TokenCommand {
    struct Close: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "close",
            abstract: "Stop the token from admitting more machines. Requires the admin key.",
            discussion: """
                The members keep their token file and their connections. New machines need an \
                invitation, and never vote. You cannot reopen the token.
                """)

        @OptionGroup var closing: ClosingOptions

        func run() async throws { try await closing.close(invitation: nil) }
    }
}

struct ClosingOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Keep only these members and the local node. Other members that joined the same way "
                + "become pending. (default: keep all)", valueName: "a,b"))
    var keep: [String] = []

    @OptionGroup var admin: AdminOptions

    func close(invitation: String?) async throws {
        try await admin.run {
            try await $0.close(
                invitation: invitation, keep: keep.ifGiven)
        }
    }
}
