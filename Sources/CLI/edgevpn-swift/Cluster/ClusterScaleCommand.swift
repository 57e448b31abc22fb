import AdminLog
import Administration
import ArgumentParser
import ProcessSupport

extension ClusterCommand {
    struct Scale: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "scale",
            abstract: "Change the number of servers. Requires the owner key.",
            discussion: """
                Run this command on any member while all servers are healthy. One machine at a \
                time evicts its pods, moves its data to a backup directory and rejoins in its new \
                role. The nodes continue if you interrupt the command.

                Examples:

                  edgevpn-swift cluster scale --servers 3 --dry-run
                  edgevpn-swift cluster scale --servers 3
                """)

        @Option(help: ArgumentHelp("Set the number of servers: 1, 3 or 5.", valueName: "count"))
        var servers: Int
        @OptionGroup var options: RecoveryOptions

        func run() async throws {
            guard ServerCount.allowed.contains(servers) else {
                throw CommandFailure.usageError(
                    "--servers", "a cluster cannot be scaled to \(servers) servers",
                    fix: "use 1, 3 or 5")
            }
            let session = try await AdminSession.open(
                options.node.client(), keyFile: options.key.key.adminKey,
                orDerivedFrom: options.key.keys, prompt: options.consent.prompt)
            let outcome = try await session.scale(to: servers)
            try options.output.show(outcome, isProse: true) { outcome.textAfterProgress }
        }
    }
}
