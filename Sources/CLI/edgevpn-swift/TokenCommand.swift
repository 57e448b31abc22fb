import ArgumentParser
import Enrollment
import MeshBase
import ProcessSupport

struct TokenCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Create, inspect and restrict tokens.",
        discussion: """
            Examples:

              edgevpn-swift token new --nodes 3 > token
              edgevpn-swift token show --token-file token
            """,
        subcommands: [TokenNewCommand.self, Show.self, Grow.self, Voter.self, Close.self])

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show a token's settings and permissions, without its secrets.")

        @OptionGroup var token: TokenOptions
        @OptionGroup var output: OutputOptions

        func run() throws {
            let summary = TokenSummary(try token.read())
            try output.show(summary) { summary.text }
        }
    }

    struct Grow: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "grow",
            abstract: "Print a token that lets additional machines join but not vote.",
            discussion: """
                The bootstrap policy limits how many machines can ever vote. Use the original \
                token on the first machines, and the token that this command prints on every \
                machine that you add later.
                """)

        @OptionGroup var token: TokenOptions

        func run() throws {
            print(try token.read().grown().text)
        }
    }
}

extension TokenCommand {
    struct Voter: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "voter",
            abstract: "Print a token that makes one machine a voter. Requires the admin key.",
            discussion: """
                With `--genesis voters`, the token alone cannot make a machine a voter: you \
                authorize each voter with the admin key. Run `edgevpn-swift id` on the machine, \
                then run this command where you keep the admin key, and copy the printed token to \
                the machine.

                You can also add all voters in turn, passing each printed token to the next \
                command, and copy the last token to every machine. Only the listed machines can \
                vote with it.
                """)

        @Argument(help: ArgumentHelp("The machine's node ID.", valueName: "id"))
        var id: String

        @Option(
            help: ArgumentHelp(
                "Read the admin key from this file, which `token new --admin-key` created.",
                valueName: "file"))
        var adminKey: String

        @OptionGroup var token: TokenOptions

        func run() throws {
            guard let key = Bytes32(hex: id) else {
                throw CommandFailure.usageError(
                    "ID", "a node ID must have 64 hexadecimal digits",
                    fix: "run `edgevpn-swift id` on that machine")
            }
            print(try token.read().granting(voter: NodeID(key), adminKeyFile: adminKey).text)
        }
    }
}
