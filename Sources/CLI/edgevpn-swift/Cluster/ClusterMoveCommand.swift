import ArgumentParser
import NodeClient
import Operations
import ProcessSupport

extension ClusterCommand {
    struct Move: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "move",
            abstract: "Move the server role to another machine without losing the quorum.",
            discussion: """
                Run this command on any server. The agent first joins as an extra server. The \
                previous server then leaves and rejoins as an agent. Both machines evict their pods \
                and move their data to a backup directory. If the cluster depends on one site or \
                relay, `doctor` prints the moves to make.
                """)

        @Option(
            help: ArgumentHelp("Make this server an agent. Can be repeated.", valueName: "server"))
        var from: [String]
        @Option(
            help: ArgumentHelp(
                "Make this agent a server. Pass one for each --from.", valueName: "agent"))
        var to: [String]
        @OptionGroup var node: MachineOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            guard from.count == to.count else {
                throw CommandFailure.usageError(
                    "--to",
                    "got \(counted(from.count, "server")) and \(counted(to.count, "agent"))",
                    fix: "pass one --to for each --from")
            }
            let client = try await node.client()
            let fix = "run `edgevpn-swift doctor`, fix any problem, and run this command again"
            let begun = try await client.ask(MoveServers(from: from, to: to))
            let result = try await ProgressPrinter(isSilent: output.json).printUntilDone(
                begun, fix: fix
            ) {
                let progress = try await client.ask(ShowServerMove())
                guard progress.state != .none else {
                    throw CommandFailure.operating("the node restarted during the move", fix: fix)
                }
                return progress
            }
            try output.show(result) { "the move is complete" }
        }
    }
}
