import Administration
import ArgumentParser

extension ClusterCommand {
    struct Keep: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "keep",
            abstract:
                "Resolve a split brain by choosing which cluster to keep. Requires the admin key.",
            discussion: """
                Two clusters run in one mesh if two groups of nodes that had never been in contact \
                each elected a founder, or if a cluster was rebuilt while the original was still \
                running. This command keeps one of the two. \
                The nodes of the other cluster stop their datastore, rename its data and join the \
                cluster that you keep. Nothing is deleted. The admin key signs the request \
                locally and is never transmitted.
                """)

        @Argument(
            help: ArgumentHelp(
                "The hostname or node ID of the founder of the cluster to keep.",
                valueName: "founder"))
        var founder: String

        @OptionGroup var options: RecoveryOptions

        func run() async throws {
            try await options.runAndExplain { try await $0.keep(founder: founder) }
        }
    }
}
