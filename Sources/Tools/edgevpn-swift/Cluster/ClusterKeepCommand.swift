import Administration
import ArgumentParser
import Operations

extension ClusterCommand {
    struct Keep: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "keep",
            abstract:
                "Resolve a split brain by choosing which cluster to keep. Requires the admin key.",
            discussion: """
                If the token lets the nodes elect a founder, two groups of nodes that have never \
                been in contact can each bootstrap a cluster. This command keeps one of the two. \
                The nodes of the other cluster stop their datastore, rename its data and join the \
                cluster that you keep. Nothing is deleted. The admin key signs the request \
                locally and is never transmitted.
                """)

        @Argument(
            help: ArgumentHelp(
                "The hostname or node ID of the founder of the cluster to keep.",
                valueName: "founder"))
        var founder: String

        @OptionGroup var plan: DryRunOptions
        @OptionGroup var key: AdminKeyOptions

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let admin = try await AdminKey.find(in: key.adminKey, for: node.client())
            let client = try node.client()
            let members = try await client.members()
            let cluster = try await client.ask(ShowCluster())
            let choice = try admin.keep(founder: founder, among: members, cluster: cluster)
            guard !plan.dryRun else {
                let outcome = AdminOutcome(notes: [
                    "  every cluster that node \(choice.founder.short) did not bootstrap: stopped, with its data renamed"
                ])
                return try output.show(outcome) { outcome.text }
            }
            let answer = try await client.ask(CommandFounding(signedReset: choice.encoded))
            try output.show(answer) { answer.explanation?.facts.joined(separator: "\n") ?? "" }
        }

    }
}
