import Administration
import ArgumentParser

extension ClusterCommand {
    struct Keep: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "keep",
            abstract: "Choose which history of the cluster to keep. Requires the owner key.",
            discussion: """
                A cluster has two histories after a split brain, or when a server returns with \
                writes that a rebuild or a restore lacks. `doctor` shows their IDs, and --dry-run \
                shows the servers, quorum, revision and last write of each. The machines of the \
                other histories stop their datastore, rename its data and join the one that you \
                keep. Nothing is deleted.
                """)

        @Argument(
            help: ArgumentHelp(
                "The ID of the history to keep, or the hostname or node ID of its founder.",
                valueName: "history"))
        var history: String

        @OptionGroup var options: RecoveryOptions

        func run() async throws {
            try await options.runAndExplain { try await $0.keep(history) }
        }
    }
}
