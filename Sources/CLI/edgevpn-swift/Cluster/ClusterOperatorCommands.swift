import Administration
import ArgumentParser
import NodeClient
import Operations

/// `cluster explain`, and the operator commands for cases that no quorum can decide.
extension ClusterCommand {
    struct Explain: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "explain",
            abstract: "Explain the status of the cluster bootstrap and what you can do next.")

        @OptionGroup var node: MachineOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let status = try await node.ask(ShowCluster())
            let text = status.explanation ?? ExplanationModel()
            try output.show(text, isProse: true) { ClusterText.explanation(text) }
        }
    }

    struct Init: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "init",
            abstract: "Bootstrap the cluster on this machine without waiting for its turn.",
            discussion: """
                A quorum of voters must still agree. With `--genesis single` or `--genesis \
                external`, this command is the only way to bootstrap the cluster. With `--genesis \
                count`, it bootstraps even if other machines have existing datastore data.
                """)

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            try await give(CommandFounding(.found), to: node, output)
        }
    }

    struct Takeover: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "takeover",
            abstract: "Replace a founder that failed before the cluster was ready.",
            discussion: """
                The voters agree only when nothing that the founder started can still be running, \
                which takes twice the duration of the lease that they granted it. If the previous \
                founder comes back, it renames its data and joins the new cluster.
                """)

        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            try await give(CommandFounding(.takeover), to: node, output)
        }
    }

    struct Reset: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "reset",
            abstract: "Discard the cluster and bootstrap a new one. Requires the owner key.",
            discussion: """
                The voters elect a new founder within 20 minutes. If they are lost, pass --founder. \
                Every node stops its datastore and renames the data. Nothing is deleted. The \
                admin key signs the request locally and is never transmitted.
                """)

        @Flag(help: "Reset even if the cluster is ready.")
        var evenIfReady = false

        @Option(
            help: ArgumentHelp(
                "Let this machine bootstrap the new cluster at once, without an election.",
                valueName: "machine"))
        var founder: String?

        @OptionGroup var options: RecoveryOptions

        func run() async throws {
            func reset(_ recovery: inout Recovery) async throws -> AdminOutcome {
                try await recovery.reset(founder: founder, evenIfReady: evenIfReady)
            }
            try await founder == nil ? options.runAndExplain(reset) : options.run(reset)
        }
    }
}

private func give(
    _ command: CommandFounding, to node: APIOptions, _ output: OutputOptions
) async throws {
    let status = try await node.ask(command)
    try output.show(status, isProse: true) {
        ClusterText.explanation(status.explanation ?? ExplanationModel())
    }
}
