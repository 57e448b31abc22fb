import ArgumentParser
import Operations
import ProcessSupport

struct ExitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "exit-node", abstract: "Manage this machine's use of an exit node (beta).",
        subcommands: [Bypass.self])

    struct Bypass: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "bypass",
            abstract: "Lift the kill switch while the exit node is unreachable (beta).",
            discussion: """
                Use this command to sign in to a captive portal. All traffic of this machine leaves \
                directly until the exit node is reachable again or the time is up.
                """)

        @Option(help: "End the bypass after this many seconds, at most 3600.")
        var seconds: Int = 300
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            guard BypassExit.durations.contains(seconds) else {
                throw CommandFailure.usageError(
                    "--seconds", "\(seconds) is out of range", fix: "pass a number from 1 to 3600")
            }
            let exit = try await node.ask(BypassExit(seconds: seconds))
            try output.show(exit) {
                "traffic leaves directly until \(exit.node) is reachable, for at most \(seconds) s"
            }
        }
    }
}
